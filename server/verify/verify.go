// Package verify reads stored objects back from every zone and checks them: all bytes against their checksums, the record
// batches against what the index says of them, and the zones' copies against each other.
package verify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/frame"
)

// Options say what is verified. Cluster, Zones and Quorum must be set.
type Options struct {
	Cluster string
	// Broker is the one that wrote the objects; nil is every broker.
	Broker *int32
	// From and To bound the minutes in which the objects were opened; the zero Time is no bound.
	From, To time.Time
	Zones    []backends.Zone
	// Quorum is how many zones have a frame that was acknowledged, unless it was for followers only.
	Quorum int
	// BytesPerSecond bounds what is read from all zones together; 0 is no bound.
	BytesPerSecond int64
	// Frame, if set, gets every frame that is as it should be, and whether a quorum of zones has it. It is called by several
	// goroutines at once, and its error ends the run.
	OnFrame func(ctx context.Context, f *frame.Frame, quorum bool) error
}

// Report is what was found. Its fields are only ever added to.
type Report struct {
	Windows int `json:"windows"`
	Objects int `json:"objects"`
	Frames  int `json:"frames"`
	Entries int `json:"entries"`
	// Bytes were read, from all zones together.
	Bytes int64        `json:"bytes"`
	Zones []ZoneReport `json:"zones"`
	// BelowQuorum are frames that too few zones have. Each was never acknowledged, or has lost copies.
	BelowQuorum int `json:"frames_below_quorum"`
	// Truncated counts copies of objects that end within a frame, as after a daemon was killed.
	Truncated int `json:"truncated_replicas"`
	// Corrupt counts what is wrong, and Problems has the first of it.
	Corrupt  int       `json:"corrupt"`
	Problems []Problem `json:"problems"`
}

// ZoneReport is how a zone took part.
type ZoneReport struct {
	Name    string `json:"name"`
	Objects int    `json:"objects"`
	// Error is why the zone was not read to the end.
	Error string `json:"error,omitempty"`
}

// Problem is something that must not be.
type Problem struct {
	// Zone is empty if it is the same in every zone, or between them.
	Zone   string `json:"zone,omitempty"`
	Object string `json:"object"`
	Error  string `json:"error"`
}

const (
	// maxProblems bounds the report: a zone whose disk is broken has as many as it has objects.
	maxProblems = 1000
	// parallel is how many objects are read at once. Each holds two frames from each zone in memory.
	parallel = 4
	// timeout bounds a request to a zone, with whatever the store tries again.
	timeout = time.Minute
)

// Progress is how far a run is.
type Progress struct {
	Windows, TotalWindows int64
	Bytes                 int64
	Corrupt               int64
}

// Verifier is one run.
type Verifier struct {
	opts  Options
	zones []*zone
	limit *rate.Limiter

	minutes, of, bytes, corrupt atomic.Int64

	mu     sync.Mutex
	report Report
}

// New returns a Verifier. It starts nothing.
func New(opts Options) *Verifier {
	v := &Verifier{opts: opts, report: Report{Problems: []Problem{}}}
	if opts.BytesPerSecond > 0 {
		v.limit = rate.NewLimiter(rate.Limit(opts.BytesPerSecond), int(min(opts.BytesPerSecond, 1<<30)))
	}
	for _, z := range opts.Zones {
		v.zones = append(v.zones, &zone{Zone: z, verifier: v})
	}
	return v
}

// Progress may be called while Run runs.
func (v *Verifier) Progress() Progress {
	return Progress{Windows: v.minutes.Load(), TotalWindows: v.of.Load(), Bytes: v.bytes.Load(), Corrupt: v.corrupt.Load()}
}

// Run reads minute by minute, the oldest first. What is wrong with stored data is in the report; an error means that not all
// of it was looked at, and the report has what was. A zone that fails is left out from then on.
func (v *Verifier) Run(ctx context.Context) (Report, error) {
	err := v.run(ctx)
	v.mu.Lock()
	defer v.mu.Unlock()
	r := v.report
	r.Bytes = v.bytes.Load()
	for _, z := range v.zones {
		of := ZoneReport{Name: z.Name, Objects: int(z.objects.Load())}
		if failed := z.failed.Load(); failed != nil {
			of.Error = (*failed).Error()
			err = errors.Join(err, fmt.Errorf("zone %s: %w", z.Name, *failed))
		}
		r.Zones = append(r.Zones, of)
	}
	return r, err
}

func (v *Verifier) run(ctx context.Context) error {
	minutes := v.list(ctx)
	v.of.Store(int64(len(minutes)))
	for _, dir := range minutes {
		if err := v.minute(ctx, dir); err != nil {
			return err
		}
		v.minutes.Add(1)
		v.count(func(r *Report) { r.Windows++ })
	}
	return ctx.Err()
}

// minute verifies the objects of a minute.
func (v *Verifier) minute(ctx context.Context, dir string) error {
	group, working := errgroup.WithContext(ctx)
	group.SetLimit(parallel)
	for name, sizes := range v.objects(ctx, dir) {
		if working.Err() != nil {
			break
		}
		group.Go(func() error { return v.object(working, name, sizes) })
	}
	return cmp.Or(group.Wait(), ctx.Err())
}

// wrong adds a problem to the report.
func (v *Verifier) wrong(p Problem) {
	v.corrupt.Add(1)
	v.mu.Lock()
	defer v.mu.Unlock()
	v.report.Corrupt++
	if len(v.report.Problems) < maxProblems {
		v.report.Problems = append(v.report.Problems, p)
	}
}

// count changes the report's figures.
func (v *Verifier) count(change func(*Report)) {
	v.mu.Lock()
	defer v.mu.Unlock()
	change(&v.report)
}
