package quorum

import (
	"cmp"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/walbridge/walbridge/backends"
)

// Options configure a Bucket. The zero value of a field is its default.
type Options struct {
	// Quorum is how many zones must hold a frame before it is acknowledged. Default: a majority. It must be more than
	// half of the zones, so that any two quorums have a zone in common.
	Quorum int
	// Local names the zone that is read first. Default: the first zone.
	Local string

	// ZoneTimeout limits one create, append or close in one zone. Default 2 s.
	ZoneTimeout time.Duration
	// ReadTimeout limits one read from one zone, which gets a second more for each 32 MiB. Default 1 s.
	ReadTimeout time.Duration
	// BulkTimeout limits a Delete, and a listing or a Seal in one zone. Default 30 s.
	BulkTimeout time.Duration
	// Patience is how long a read, a listing, a Mark or a Seal is repeated after it has failed, with backoff. It is for work that has
	// no client waiting and no other way to succeed. A permanent failure is not repeated. Default: no repetition.
	Patience time.Duration
	// AwaitAll makes listings wait up to ZoneTimeout for every zone that is not down. GC and repair need it.
	AwaitAll bool
	// ReadOnly declares that the caller never writes. Quorum may then be 1, so that an object counts as missing only if
	// every zone reports it missing.
	ReadOnly bool
	// Grace is how long after its timeout an operation may take to return. After that it is stuck: it counts as failed,
	// and its goroutine is abandoned. Default 250 ms.
	Grace time.Duration
	// HedgeDelay is how long a read waits for a zone before it hedges to the next one. Default 20 ms; negative: until
	// the zone has failed.
	HedgeDelay time.Duration

	// MaxLag is how long the next Append waits for zones that are still busy with the previous frame (or with Create)
	// before it drops them from the object, counted from when the previous call returned. Default 20 ms; negative: it
	// does not wait.
	MaxLag time.Duration

	// MaxStragglerBytes limits, per zone, the bytes held by operations whose callers have returned. Default 32 MiB.
	MaxStragglerBytes int64
	// MaxOps limits, per zone, the operations in progress, including stragglers, and so the goroutines that a hung store can
	// block. At the limit the zone gets no more operations. Default 1024.
	MaxOps int
	// MaxReads paces the reads and listings of a caller that starts thousands at once. At most this many run at a time, and fewer while
	// the buckets throttle them. The others wait, which does not count against their timeouts. Unless all buckets are zonal or local,
	// the rate is also limited to RegionalReadsPerSecond. Default: no pacing.
	MaxReads int

	// BreakerFailures is the number of consecutive failures after which a zone is down. Default 5.
	BreakerFailures int
	// ProbeInterval is the backoff between attempts on a zone that is down. Default 1 s.
	ProbeInterval time.Duration

	// Logger logs zone outages and recoveries. Default: no log.
	Logger *slog.Logger
	// Registerer registers the metrics. Default: none are registered.
	Registerer prometheus.Registerer
}

// Relaxed configures long timeouts for background jobs that read and write whole objects.
var Relaxed = Options{
	AwaitAll: true, ZoneTimeout: time.Minute, ReadTimeout: time.Minute, BulkTimeout: 5 * time.Minute, HedgeDelay: 5 * time.Second,
}

// Patient is Relaxed for a job that has no other bucket, and whose failure would waste much work.
var Patient = func() Options {
	o := Relaxed
	o.Patience = 30 * time.Second
	return o
}()

// withDefaults returns o with all defaults, or an error if it is not valid for the zones.
func (o Options) withDefaults(zones []backends.Zone) (Options, error) {
	o.Quorum = cmp.Or(o.Quorum, len(zones)/2+1)
	o.ZoneTimeout = cmp.Or(o.ZoneTimeout, 2*time.Second)
	o.ReadTimeout = cmp.Or(o.ReadTimeout, time.Second)
	o.BulkTimeout = cmp.Or(o.BulkTimeout, 30*time.Second)
	o.Grace = cmp.Or(o.Grace, 250*time.Millisecond)
	o.HedgeDelay = cmp.Or(o.HedgeDelay, 20*time.Millisecond)
	o.MaxLag = cmp.Or(o.MaxLag, 20*time.Millisecond)
	o.MaxStragglerBytes = cmp.Or(o.MaxStragglerBytes, 32<<20)
	o.MaxOps = cmp.Or(o.MaxOps, 1024)
	o.BreakerFailures = cmp.Or(o.BreakerFailures, 5)
	o.ProbeInterval = cmp.Or(o.ProbeInterval, time.Second)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	return o, o.check(zones)
}

func (o Options) check(zones []backends.Zone) error {
	n := len(zones)
	if n == 0 || n > MaxZones {
		return fmt.Errorf("quorum: %d zones, want 1 to %d", n, MaxZones)
	}
	majority := n/2 + 1
	minQuorum := majority
	if o.ReadOnly {
		minQuorum = 1
	}
	if o.Quorum < minQuorum || o.Quorum > n {
		return fmt.Errorf("quorum: a quorum of %d of %d zones, want %d to %d", o.Quorum, n, majority, n)
	}
	names := make(map[string]bool, n)
	for _, z := range zones {
		if z.Name == "" {
			return fmt.Errorf("quorum: a zone has no name")
		}
		if names[z.Name] {
			return fmt.Errorf("quorum: two zones are named %s", z.Name)
		}
		names[z.Name] = true
	}
	if o.Local != "" && !names[o.Local] {
		return fmt.Errorf("quorum: the local zone %s is not one of the zones", o.Local)
	}
	for name, d := range map[string]time.Duration{
		"ZoneTimeout": o.ZoneTimeout, "ReadTimeout": o.ReadTimeout, "BulkTimeout": o.BulkTimeout, "Grace": o.Grace,
		"ProbeInterval": o.ProbeInterval, "Patience": o.Patience,
	} {
		if d < 0 {
			return fmt.Errorf("quorum: %s is %v, want a positive duration", name, d)
		}
	}
	if o.MaxStragglerBytes < 0 || o.MaxOps < 0 || o.MaxReads < 0 || o.BreakerFailures < 0 {
		return fmt.Errorf("quorum: MaxStragglerBytes, MaxOps, MaxReads or BreakerFailures is negative")
	}
	return nil
}
