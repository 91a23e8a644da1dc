package quorum

import (
	"bytes"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/internal/sim"
)

func zonesOf(names ...string) []backends.Zone {
	var zones []backends.Zone
	for i, name := range names {
		zones = append(zones, backends.Zone{Name: name, Bucket: mem.New(mem.Options{Appends: 10 - i, MaxAppend: int64(100 + i)})})
	}
	return zones
}

func TestNew(t *testing.T) {
	many := make([]string, MaxZones+1)
	for i := range many {
		many[i] = fmt.Sprint("zone", i)
	}
	for _, bad := range []struct {
		zones []string
		opts  Options
		want  string
	}{
		{nil, Options{}, "0 zones"},
		{many, Options{}, "65 zones"},
		{[]string{"a", "b", "a"}, Options{}, "two zones are named a"},
		{[]string{"a", ""}, Options{}, "no name"},
		{[]string{"a", "b", "c"}, Options{Quorum: 1}, "1 of 3"},
		{[]string{"a", "b", "c", "d"}, Options{Quorum: 2}, "2 of 4"},
		{[]string{"a", "b", "c"}, Options{Quorum: 4}, "4 of 3"},
		{[]string{"a", "b", "c"}, Options{Quorum: -2}, "-2 of 3"},
		{[]string{"a"}, Options{Local: "b"}, "local zone b"},
		{[]string{"a"}, Options{ZoneTimeout: -1}, "ZoneTimeout"},
		{[]string{"a"}, Options{MaxOps: -1}, "MaxOps"},
	} {
		_, err := New(zonesOf(bad.zones...), bad.opts)
		require.ErrorContains(t, err, bad.want)
	}
	for n := 1; n <= 6; n++ {
		var log bytes.Buffer
		b, err := New(zonesOf(many[:n]...), Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		require.NoError(t, err)
		require.Equal(t, n/2+1, b.Status().Quorum)
		require.Equal(t, backends.Caps{Appends: 10 - n + 1, MaxAppend: 100}, b.Caps())
		require.Equal(t, n == 2, strings.Contains(log.String(), "if one is down, backup uploads fail"), "%d zones: %q", n, &log)
		require.NoError(t, b.Close())
	}
	registry := prometheus.NewRegistry()
	_, err := New(zonesOf("a"), Options{Registerer: registry})
	require.NoError(t, err)
	_, err = New(zonesOf("a"), Options{Registerer: registry})
	require.Error(t, err, "the metrics are already registered")
}

// Many daemons compete for one name, through zones that are slow and lose responses. At most one gets it, and a quorum
// of zones has its bytes.
func TestCreateExcludes(t *testing.T) {
	r := rand.New(rand.NewPCG(sim.Seed(t), 0))
	won := 0
	for round := range 500 {
		synctest.Test(t, func(t *testing.T) {
			n := 1 + r.IntN(5)
			quorum := n/2 + 1 + r.IntN(n-n/2)
			onAppend := r.IntN(2) == 0
			real := make([]backends.Bucket, n)
			for i := range real {
				real[i] = mem.New(mem.Options{CreateOnAppend: onAppend})
			}
			var creators sync.WaitGroup
			winners := make(chan []byte, 4)
			for i := range 1 + r.IntN(4) {
				var stores []backends.Bucket
				for z := range n {
					plan := faulty.NewPlan(r.Uint64())
					plan.Set(faulty.Faults{
						Latency: faulty.Exponential(ms), Fail: 0.05, LostAck: 0.1, DropResponse: 0.02, Hang: 0.02,
					}, faulty.Create, faulty.Append)
					stores = append(stores, faulty.Wrap(real[z], plan))
				}
				b := newTest(t, Options{Quorum: quorum}, stores...)
				creators.Go(func() {
					if w, err := b.Create(t.Context(), "claim"); err == nil {
						if p := frame(i); appendTo(t.Context(), w, p) == nil {
							winners <- p
						}
						assert.NoError(t, w.Close(t.Context()))
					}
					assert.NoError(t, b.Close())
				})
			}
			creators.Wait()
			require.LessOrEqual(t, len(winners), 1, "winners of round %d", round)
			if len(winners) == 1 {
				won++
				p := <-winners
				differs := func(b backends.Bucket) bool { return !bytes.Equal(stored(t, b, "claim"), p) }
				holders := slices.DeleteFunc(real, differs)
				require.GreaterOrEqual(t, len(holders), quorum, "zones with the winner's data in round %d", round)
			}
		})
	}
	require.GreaterOrEqual(t, won, 100, "rounds with a winner: insufficient coverage")
}

// Concurrent Creates of one name in one process do not split the zones: one always wins.
func TestCreateInOneProcess(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, z *cluster) {
		z.setAll(faulty.Faults{Latency: faulty.Exponential(ms)})
		for round := range 100 {
			name := fmt.Sprintf("x/%d", round)
			errs := make([]error, 4)
			var creators sync.WaitGroup
			for i := range errs {
				creators.Go(func() {
					var w backends.Writer
					if w, errs[i] = z.Create(t.Context(), name); errs[i] == nil {
						assert.NoError(t, w.Close(t.Context()))
					}
				})
			}
			creators.Wait()
			require.Equal(t, 1, count(errs, nil), errs)
			require.Equal(t, 3, count(errs, backends.ErrExists), errs)
			time.Sleep(time.Second)
			_, err := z.Create(t.Context(), name)
			require.ErrorIs(t, err, backends.ErrExists)
		}
	})
}

// ErrChecksum means that the caller's bytes were wrong, not that they were corrupted in transit to a zone.
func TestAppendChecksum(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, z *cluster) {
		w := z.create("wrong")
		require.ErrorIs(t, w.Append(t.Context(), frame(1), backends.Checksum(frame(1))^1), backends.ErrChecksum)
		mustClose(t, w)
		w = z.create("damaged")
		z.setAll(faulty.Faults{Fail: 1, Err: backends.ErrChecksum}, faulty.Append)
		wantUnknownOutcome(t, appendTo(t.Context(), w, frame(1)))
		mustClose(t, w)
		z.setAll(faulty.Faults{Fail: 1, Err: backends.ErrExists}, faulty.Append)
		w = z.create("taken")
		require.ErrorIs(t, appendTo(t.Context(), w, frame(1)), backends.ErrExists)
		mustClose(t, w)
		synctest.Wait() // two zones are enough, and the third one fails, too
		z.wantMetric(3, "abandoned_replicas_total", "a", "conflict")
	})
}
