package daemon

import (
	"os"
	"runtime/debug"

	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/wal/catalog"
)

// ballast counts as live heap, but is never written and so uses no physical memory.
var ballast []byte //nolint:unused // It only needs to be reachable.

// TuneGC reduces the frequency of Go garbage collections, which dominate the p99 upload latency because the live heap
// is small and the allocation rate is high. It sets GOGC=400 and raises the minimum heap target by 40 MiB. It has no
// effect if GOGC or GOMEMLIMIT is set.
func TuneGC() {
	if os.Getenv("GOGC") == "" && os.Getenv("GOMEMLIMIT") == "" {
		debug.SetGCPercent(400)
		ballast = make([]byte, 8<<20)
	}
}

// limitMemory derives Go's soft memory limit from the configured buffer sizes, unless GOMEMLIMIT is set.
func limitMemory(c *config.Config) {
	if os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	other := 160<<20 + int64(c.Relay.BufferSize)
	if c.Archive != "" {
		other += compactionMemory
	}
	buffers := c.Limits.InflightBytes + catalog.FetchMemory + config.Bytes(len(c.Zones))*c.Limits.StragglerBytes()
	debug.SetMemoryLimit(int64(buffers) + other)
}
