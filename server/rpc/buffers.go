package rpc

import "sync"

// frameBytes is the maximum HTTP/2 frame that gRPC sends. Nearly all bytes of an upload arrive in frames of this size.
const frameBytes = 16 << 10

// bufferPool is the pool that gRPC receives into. gRPC's own pool clears every buffer before it is overwritten; in a
// daemon that mostly receives, that costs more than copying the bytes into the frame.
type bufferPool struct{ frames sync.Pool }

// Get implements mem.BufferPool.
func (b *bufferPool) Get(length int) *[]byte {
	if length > frameBytes || length < frameBytes/2 { // Do not use long buffers for short frames.
		p := make([]byte, length)
		return &p
	}
	p, ok := b.frames.Get().(*[]byte)
	if !ok {
		p = new([]byte)
		*p = make([]byte, frameBytes)
	}
	*p = (*p)[:length]
	return p
}

// Put implements mem.BufferPool.
func (b *bufferPool) Put(p *[]byte) {
	if cap(*p) == frameBytes {
		b.frames.Put(p)
	}
}
