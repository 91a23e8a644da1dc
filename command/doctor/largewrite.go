package doctor

import (
	"context"
	"crypto/rand"
	"strings"
	"sync"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/config"
)

const (
	// largestWriteBytes is the size of the daemon's largest write: a frame with the largest upload, and its index.
	largestWriteBytes = config.MaxCopyBytes + 1<<20
	// largestWriteTimeout allows for four buckets that share a link of 100 Mbit/s.
	largestWriteTimeout = 30 * time.Second
)

// largestContent is shared by the checks of all buckets, because doctor may run within the daemon's memory limit.
var largestContent = sync.OnceValue(func() []byte {
	content := make([]byte, largestWriteBytes)
	_, _ = rand.Read(content) // It never fails.
	return content
})

// checkLargestWrite writes an object of the largest size atomically, as a rewrite does, and reports whether that has succeeded. The
// pins and the fence markers need atomic writes too.
func (ck *checker) checkLargestWrite(ctx context.Context, z config.Zone, b backends.Bucket) bool {
	ctx, cancel := context.WithTimeout(ctx, largestWriteTimeout)
	defer cancel()
	p := &probe{writer: b, reader: b, dir: testPrefix(ck.config) + "/doctor"}
	name, content := p.newName(), largestContent()
	defer func() { _ = runStep(context.WithoutCancel(ctx), p.deleteAll) }()

	start := time.Now()
	err := backends.Write(backends.WithAtomicWrite(ctx), b, name, content)
	if err == nil {
		tail := len(content) - checkBytes
		err = p.expectContent(ctx, name, content[tail:], tail)
	}
	check := "zone " + z.Name
	if err == nil {
		ck.pass(check, "an atomic write of %d MiB took %v", largestWriteBytes>>20, time.Since(start).Round(time.Millisecond))
		return true
	}
	remedy := "let the store, and any proxy before it, accept requests of that size"
	if ctx.Err() != nil {
		remedy = remedyFor(err)
	} else if strings.HasPrefix(z.URL, "file:") {
		remedy = "use a file system that supports hard links, and that has free space"
	}
	ck.fail(check, remedy, "an atomic write of %d MiB has failed, so the backup cannot rely on this bucket: %v", largestWriteBytes>>20, err)
	return false
}
