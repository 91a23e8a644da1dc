package daemon

import (
	"os"
	"runtime/debug"

	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/compact"
	"github.com/walbridge/walbridge/server/config"
)

const (
	// gcPercent is the value of GOGC: a collection starts when the heap has grown to five times the live heap.
	gcPercent = 400
	// ballastBytes raises the heap size at which a collection starts by five times as much, 40 MiB.
	ballastBytes = 8 << 20
	// baseMemory is the allowance for everything except the configured buffers, in bytes.
	baseMemory = 160 << 20
)

// ballast counts as live heap, but is never written and so uses no physical memory.
var ballast []byte //nolint:unused // It only needs to be reachable.

// TuneGC reduces the frequency of Go garbage collections, which dominate the p99 upload latency because the live heap
// is small and the allocation rate is high. It has no effect if GOGC or GOMEMLIMIT is set.
func TuneGC() {
	if os.Getenv("GOGC") == "" && os.Getenv("GOMEMLIMIT") == "" {
		debug.SetGCPercent(gcPercent)
		ballast = make([]byte, ballastBytes)
	}
}

// limitMemory sets Go's soft memory limit to the sum of all buffers' limits, unless GOMEMLIMIT is set.
func limitMemory(c *config.Config) {
	if os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	limit := int64(baseMemory)
	limit += int64(c.Relay.BufferSize)
	limit += int64(c.Limits.InflightBytes)
	limit += catalog.FetchMemory
	limit += int64(len(c.Zones)) * config.MaxCopyBytes
	if c.Archive != "" {
		limit += compact.Memory
	}
	debug.SetMemoryLimit(limit)
}
