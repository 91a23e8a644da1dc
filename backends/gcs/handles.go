package gcs

import (
	"sync"
	"time"

	"cloud.google.com/go/storage"
)

const (
	maxHandles = 4096
	// maxHandleAge bounds how long an object that another client has deleted may remain readable: a read with a handle
	// skips the metadata lookup (see [storage.ObjectHandle.ReadHandle]).
	maxHandleAge = 10 * time.Second
)

// handleCache holds read handles by object name. It is cleared when it is full and every maxHandleAge, which costs each
// object that is still in use one slow read. The zero value is empty. It is safe for concurrent use.
type handleCache struct {
	mu      sync.Mutex
	handles map[string]storage.ReadHandle
	expires time.Time
	// version changes on every expiry and removal, so that a read in flight cannot add an outdated one.
	version uint64
}

// get returns the object's handle or nil, and the version to pass to put.
func (c *handleCache) get(name string) (storage.ReadHandle, uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := time.Now(); !now.Before(c.expires) {
		c.handles, c.expires = map[string]storage.ReadHandle{}, now.Add(maxHandleAge)
		c.version++
	}
	return c.handles[name], c.version
}

func (c *handleCache) put(name string, handle storage.ReadHandle, version uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(handle) == 0 || version != c.version {
		return
	}
	if len(c.handles) >= maxHandles {
		clear(c.handles)
	}
	c.handles[name] = handle
}

func (c *handleCache) remove(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.handles, name)
	c.version++
}
