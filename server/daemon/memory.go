package daemon

import (
	"os"
	"runtime/debug"

	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/compact"
	"github.com/walbridge/walbridge/server/backup/gc"
	"github.com/walbridge/walbridge/server/config"
)

const (
	// gcPercent is the value of GOGC: a collection starts when the heap has grown to five times the live heap.
	gcPercent = 400
	// ballastBytes raises the heap size at which a collection starts by five times as much, 40 MiB.
	ballastBytes = 8 << 20
	// baseMemory is the allowance for everything except the configured buffers, in bytes.
	baseMemory = 160 << 20
	// programMemory is the part of baseMemory that Go's limit does not count: the resident pages of the executable.
	programMemory = 48 << 20
	// hardLimitFactor leaves room for fragmentation: the hard limit also counts the memory that Go has mapped but does not use.
	hardLimitFactor = 2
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
//
// A supervised daemon shares the broker's container, in which an OOM kill ends the broker too. It therefore also gets a hard
// limit, at which it exits alone (ADR 14).
func limitMemory(c *config.Config, isSupervised bool) error {
	limit := int64(baseMemory)
	limit += int64(c.Relay.BufferSize)
	limit += int64(c.Limits.InflightBytes)
	limit += catalog.FetchMemory
	limit += int64(len(c.Zones)) * config.MaxCopyBytes
	// Without an archive, rewrites are rare and a backup is short, so only garbage would fill these shares.
	if c.Archive != "" {
		limit += compact.Memory
		limit += gc.Memory
	}
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(limit - programMemory)
	}
	if !isSupervised {
		return nil
	}
	return limitDataSegment(uint64(hardLimitFactor * limit))
}
