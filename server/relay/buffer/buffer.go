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

// Uncounted is the largest buffer, in bytes, that needs no budget, so that small messages always pass. A connection
// must hold only a few of them.
const Uncounted = 16 << 10

// pools holds the free buffers by size class. The garbage collector frees those that stay unused.
var pools [4 * bits.UintSize]sync.Pool

// sizeClass rounds n up by less than a quarter, and to at least Uncounted.
func sizeClass(n int) (class, size int) {
	last := max(n, Uncounted) - 1
	shift := bits.Len(uint(last)) - 3
	return 4*shift + last>>shift - 4, (last>>shift + 1) << shift
}

// Budget limits the total capacity of buffers in use. It never blocks, and is safe for concurrent use.
type Budget struct {
	bytes  *semaphore.Weighted
	parent *Budget
}

// NewBudget returns a budget of the given size in bytes.
func NewBudget(size int64) *Budget { return &Budget{bytes: semaphore.NewWeighted(size)} }

// Share returns a budget whose buffers also count against b, and take at most size bytes of it.
func (b *Budget) Share(size int64) *Budget {
	return &Budget{bytes: semaphore.NewWeighted(size), parent: b}
}

// TryAcquire reserves n bytes for memory that the caller allocates. It reports false if they do not fit.
func (b *Budget) TryAcquire(n int64) bool {
	if !b.bytes.TryAcquire(n) {
		return false
	}
	if b.parent != nil && !b.parent.TryAcquire(n) {
		b.bytes.Release(n)
		return false
	}
	return true
}

// Release returns n bytes of TryAcquire.
func (b *Budget) Release(n int64) {
	for ; b != nil; b = b.parent {
		b.bytes.Release(n)
	}
}

// Buffer is memory from a Budget.
type Buffer struct {
	// Bytes has undefined initial content. The owner may change its length, but not its capacity.
	Bytes  []byte
	budget *Budget
}

// Get returns a buffer of n bytes, or ErrExhausted.
func (b *Budget) Get(n int) (*Buffer, error) {
	class, size := sizeClass(n)
	if size == Uncounted {
		b = nil
	} else if !b.TryAcquire(int64(size)) {
		return nil, ErrExhausted
	}
	buf, ok := pools[class].Get().(*Buffer)
	if !ok {
		buf = &Buffer{Bytes: make([]byte, size)}
	}
	buf.Bytes, buf.budget = buf.Bytes[:n], b
	return buf, nil
}

// Free recycles the buffer, which must not be used afterwards. It does nothing if buf is nil or abandoned.
func (buf *Buffer) Free() {
	if buf != nil && buf.Bytes != nil {
		class, size := sizeClass(cap(buf.Bytes))
		buf.budget.Release(int64(size))
		buf.budget = nil
		pools[class].Put(buf)
	}
}

// Abandon returns the buffer's budget without recycling it, because a failed operation may still write to it.
func (buf *Buffer) Abandon() {
	buf.budget.Release(int64(cap(buf.Bytes)))
	*buf = Buffer{}
}
