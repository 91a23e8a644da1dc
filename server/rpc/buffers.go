package rpc

import "sync"

// http2FrameBytes is the size of the largest HTTP/2 frame that gRPC sends. Nearly all bytes of a copy arrive in
// frames of this size.
const http2FrameBytes = 16 << 10

// bufferPool is the pool that gRPC receives into. It replaces gRPC's own pool, which clears every buffer before the
// buffer is overwritten. In a daemon that mostly receives, clearing costs more than copying the bytes into the stored
// frame.
type bufferPool struct{ frames sync.Pool }

// Get implements mem.BufferPool.
func (b *bufferPool) Get(length int) *[]byte {
	// A short frame gets its own buffer, because it would waste most of a pooled buffer.
	if length > http2FrameBytes || length < http2FrameBytes/2 {
		p := make([]byte, length)
		return &p
	}
	p, ok := b.frames.Get().(*[]byte)
	if !ok {
		p = new([]byte)
		*p = make([]byte, http2FrameBytes)
	}
	*p = (*p)[:length]
	return p
}

// Put implements mem.BufferPool.
func (b *bufferPool) Put(p *[]byte) {
	if cap(*p) == http2FrameBytes {
		b.frames.Put(p)
	}
}
