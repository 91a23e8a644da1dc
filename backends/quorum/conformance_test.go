package quorum

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
)

// never is a timeout that a healthy zone does not reach on a busy machine. The conformance suite cannot run in a synctest
// bubble, so other tests assert the timeouts.
const never = time.Minute

// newTest returns an open Bucket with zones named a, b, c and so on.
func newTest(t testing.TB, opts Options, stores ...backends.Bucket) *Bucket {
	t.Helper()
	zones := make([]backends.Zone, len(stores))
	for i, store := range stores {
		zones[i] = backends.Zone{Name: string(rune('a' + i)), Bucket: store}
	}
	b, err := New(zones, opts)
	require.NoError(t, err)
	return b
}

func TestConformance(t *testing.T) {
	for name, o := range map[string]mem.Options{
		"appends": {},
		"one":     {Appends: 1},
		"seals":   {Seals: true},
		"like S3": {Appends: 1, MaxAppend: 1 << 20, CreateOnAppend: true},
	} {
		for _, n := range []int{1, 2, 3} {
			t.Run(fmt.Sprintf("%s/%d zones", name, n), func(t *testing.T) {
				backendtest.Run(t, func(t *testing.T) backends.Bucket {
					var stores []backends.Bucket
					for range n {
						stores = append(stores, mem.New(o))
					}
					return newTest(t, Options{ZoneTimeout: never, ReadTimeout: never, MaxLag: never}, stores...)
				})
			})
		}
	}
}

// One zone of three is faulty in every way, either the local one or another. Delete is excluded: it needs all zones, so
// it fails while one is faulty, see TestDelete. For the same reason no zone goes down here.
//
// A hung zone hangs only for the store's own timeout. TestSchedules has longer hangs.
func TestConformanceFaulty(t *testing.T) {
	sickOps := []faulty.Op{faulty.Create, faulty.Append, faulty.CloseWriter, faulty.Read, faulty.List}
	for name, f := range map[string]faulty.Faults{
		"fails":       {Fail: 1},
		"tears":       {Torn: 0.5},
		"loses acks":  {LostAck: 0.5},
		"hangs":       {Hang: 1},
		"no response": {DropResponse: 0.5},
		"stuck":       {Stuck: 0.2, StuckFor: 3 * ms},
		"slow":        {Latency: faulty.Uniform(0, 2*ms)},
		"all":         {Fail: 0.1, Torn: 0.1, LostAck: 0.1, Hang: 0.1, DropResponse: 0.1, Stuck: 0.1, StuckFor: 3 * ms},
		"corrupt":     {Corrupt: 1},
	} {
		f.Timeout = 2 * ms
		for _, faultyZone := range []int{0, 2} { // the local zone, and another
			if testing.Short() && name != "all" && name != "corrupt" {
				continue // The backends suite also runs each fault separately.
			}
			t.Run(fmt.Sprintf("%s/zone %d", name, faultyZone), func(t *testing.T) {
				t.Parallel()
				backendtest.Run(t, func(t *testing.T) backends.Bucket {
					plan := faulty.NewPlan(uint64(faultyZone))
					plan.Set(f, sickOps...)
					if f.Corrupt > 0 {
						plan.Set(faulty.Faults{}, faulty.Append)
					}
					stores := []backends.Bucket{
						mem.New(mem.Options{}), mem.New(mem.Options{}), mem.New(mem.Options{}),
					}
					stores[faultyZone] = faulty.Wrap(stores[faultyZone], plan)
					return &checked{Bucket: newTest(t, Options{
						ZoneTimeout: never, ReadTimeout: never, MaxLag: never, HedgeDelay: ms, BreakerFailures: math.MaxInt,
					}, stores...), content: make(map[string][]byte)}
				})
			})
		}
	}
}

// checked is a Bucket that verifies reads against the appended data, like a reader with an extent.
type checked struct {
	*Bucket

	mu      sync.Mutex
	content map[string][]byte // acknowledged bytes
}

func (c *checked) Create(ctx context.Context, name string) (backends.Writer, error) {
	w, err := c.Bucket.Create(ctx, name)
	if err != nil {
		return nil, err
	}
	return &checkedWriter{Writer: w, bucket: c, name: name}, nil
}

type checkedWriter struct {
	backends.Writer
	bucket *checked
	name   string
}

func (w *checkedWriter) Append(ctx context.Context, p []byte, crc uint32) error {
	err := w.Writer.Append(ctx, p, crc)
	if err == nil {
		w.bucket.mu.Lock()
		defer w.bucket.mu.Unlock()
		w.bucket.content[w.name] = append(bytes.Clone(w.bucket.content[w.name]), p...)
	}
	return err
}

func (c *checked) ReadAt(ctx context.Context, name string, p []byte, off int64) error {
	c.mu.Lock()
	content := c.content[name]
	c.mu.Unlock()
	if end := off + int64(len(p)); off >= 0 && end >= off && end <= int64(len(content)) {
		got, err := c.ReadValid(ctx, name, len(p), off, is(content[off:end]))
		copy(p, got)
		return err
	}
	return c.Bucket.ReadAt(ctx, name, p, off)
}

// is returns a check that accepts only these bytes.
func is(want []byte) func([]byte) error {
	return func(got []byte) error {
		if !bytes.Equal(got, want) {
			return backends.ErrChecksum
		}
		return nil
	}
}

func (c *checked) Delete(ctx context.Context, names []string) ([]string, error) {
	deleted, err := c.Bucket.Delete(ctx, names)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, name := range deleted {
		delete(c.content, name)
	}
	return deleted, err
}
