package catalog

import (
	"bytes"
	"sync"
	"time"
)

const maxCachedIndexBytes, indexCacheTTL = 16 << 20, time.Minute

// indexCache is a Store that remembers the header and index at the start of objects, which never change. Every scan
// verifies them again. Listings and record batches are not cached. The methods of a nil *indexCache do nothing.
type indexCache struct {
	Store
	mu       sync.Mutex
	prefixes map[string][]byte // by object name
	bytes    int
}

// WithIndexCache returns a Store for repeated scans of windows, such as that of [Catalog.Read] and then [ReadBatches].
// It holds at most 16 MiB, for at most a minute. It must not be used to verify or copy objects.
func WithIndexCache(store Store) Store { return &indexCache{Store: store} }

func (c *indexCache) get(object string) []byte {
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.prefixes[object]
}

// put evicts nothing, because every scan reads the objects in the same order.
func (c *indexCache) put(object string, prefix []byte) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.prefixes == nil {
		c.prefixes = map[string][]byte{}
		time.AfterFunc(indexCacheTTL, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.prefixes, c.bytes = nil, 0
		})
	}
	if size := len(object) + len(prefix); c.prefixes[object] == nil && c.bytes+size <= maxCachedIndexBytes {
		c.prefixes[object], c.bytes = bytes.Clone(prefix), c.bytes+size
	}
}
