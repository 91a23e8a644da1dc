// Package buffer provides pooled byte buffers that count against a memory budget.
package buffer

import (
	"errors"
	"math/bits"
	"sync"

	"golang.org/x/sync/semaphore"
)

// ErrExhausted means that a buffer does not fit into its budget.
var ErrExhausted = errors.New("relay.buffer_size is exhausted")

// minSize is the capacity of the smallest buffers, in bytes.
const minSize = 16 << 10

// pools holds the free buffers by size class. The garbage collector frees those that stay unused.
var pools [4 * bits.UintSize]sync.Pool

// sizeClass rounds n up by less than a quarter, and to at least minSize.
func sizeClass(n int) (class, size int) {
	last := max(n, minSize) - 1
	shift := bits.Len(uint(last)) - 3
	return 4*shift + last>>shift - 4, (last>>shift + 1) << shift
}

// Budget limits the total capacity of buffers in use. It never blocks, and is safe for concurrent use.
type Budget struct{ bytes *semaphore.Weighted }

// NewBudget returns a budget of the given size in bytes.
func NewBudget(size int64) *Budget { return &Budget{semaphore.NewWeighted(size)} }

// TryAcquire reserves n bytes for memory that the caller allocates. It reports false if they do not fit.
func (b *Budget) TryAcquire(n int64) bool { return b.bytes.TryAcquire(n) }

// Release returns n bytes of TryAcquire.
func (b *Budget) Release(n int64) { b.bytes.Release(n) }

// Buffer is memory from a Budget.
type Buffer struct {
	// Bytes has undefined initial content. The owner may change its length, but not its capacity.
	Bytes  []byte
	budget *Budget
}

// Get returns a buffer of n bytes, or ErrExhausted.
func (b *Budget) Get(n int) (*Buffer, error) {
	class, size := sizeClass(n)
	if !b.TryAcquire(int64(size)) {
		return nil, ErrExhausted
	}
	buf, ok := pools[class].Get().(*Buffer)
	if !ok {
		buf = &Buffer{Bytes: make([]byte, size)}
	}
	buf.Bytes, buf.budget = buf.Bytes[:n], b
	return buf, nil
}

// Free recycles the buffer, which must not be used afterwards. It does nothing if buf is nil.
func (buf *Buffer) Free() {
	if buf != nil {
		buf.Detach()
		class, _ := sizeClass(cap(buf.Bytes))
		pools[class].Put(buf)
	}
}

// Detach returns the buffer's budget. The buffer stays usable, and need no longer be freed.
func (buf *Buffer) Detach() {
	if buf.budget != nil {
		buf.budget.Release(int64(cap(buf.Bytes)))
		buf.budget = nil
	}
}

// Recycle frees a detached buffer, given only its Bytes.
func Recycle(bytes []byte) { (&Buffer{Bytes: bytes}).Free() }
