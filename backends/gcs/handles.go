package gcs

import (
	"sync"
	"time"

	"cloud.google.com/go/storage"
)

const (
	// maxHandles bounds the memory of a handleCache.
	maxHandles = 4096
	// maxHandleAge bounds how long an object that another client has deleted may remain readable.
	maxHandleAge = 10 * time.Second
)

// handleCache holds read handles by object name. A read handle is a token that the service returns with a read of a zonal
// object. A later read that presents it skips the authorization and the metadata lookup, and is much faster (see
// [storage.ObjectHandle.ReadHandle]).
//
// Each handle expires maxHandleAge after the start of the read that obtained it. A full cache evicts its oldest handle.
// The zero value is empty. It is safe for concurrent use.
type handleCache struct {
	mu     sync.Mutex
	byName map[string]*cachedHandle
	// queue has the handles in the order of their insertion, including those that were removed or replaced since.
	queue []*cachedHandle
	// removals counts the calls of remove.
	removals uint64
}

type cachedHandle struct {
	name      string
	handle    storage.ReadHandle
	expiresAt time.Time
}

// readStart is the state of a handleCache just before a read without a handle.
type readStart struct {
	at       time.Time
	removals uint64
}

// get returns the object's handle, or nil.
func (c *handleCache) get(name string) storage.ReadHandle {
	c.mu.Lock()
	defer c.mu.Unlock()
	cached := c.byName[name]
	if cached == nil || cached.isExpired() {
		return nil
	}
	return cached.handle
}

// startRead must be called before a read whose handle will be passed to put.
func (c *handleCache) startRead() readStart {
	c.mu.Lock()
	defer c.mu.Unlock()
	return readStart{at: time.Now(), removals: c.removals}
}

// put adds the handle that a read has returned. If any handle was removed during that read, put does nothing, because the
// object may have been deleted.
func (c *handleCache) put(name string, handle storage.ReadHandle, start readStart) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(handle) == 0 || start.removals != c.removals {
		return
	}
	for len(c.queue) >= maxHandles || len(c.queue) > 0 && c.queue[0].isExpired() {
		c.evictOldest()
	}
	if c.byName == nil {
		c.byName = map[string]*cachedHandle{}
	}
	cached := &cachedHandle{name: name, handle: handle, expiresAt: start.at.Add(maxHandleAge)}
	c.byName[name] = cached
	c.queue = append(c.queue, cached)
}

// evictOldest drops the head of the queue, but keeps a newer handle of the same object. The caller holds mu.
func (c *handleCache) evictOldest() {
	oldest := c.queue[0]
	c.queue = c.queue[1:]
	if c.byName[oldest.name] == oldest {
		delete(c.byName, oldest.name)
	}
}

// remove drops the handle of an object that was deleted, or whose handle the service has rejected.
func (c *handleCache) remove(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.byName, name)
	c.removals++
}

func (h *cachedHandle) isExpired() bool { return !time.Now().Before(h.expiresAt) }
