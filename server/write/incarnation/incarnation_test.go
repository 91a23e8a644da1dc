package incarnation_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

func zones(t *testing.T) (backends.Bucket, []*faulty.Plan) {
	var qs []backends.Zone
	var plans []*faulty.Plan
	for i, name := range []string{"a", "b", "c"} {
		p := faulty.NewPlan(uint64(i))
		plans = append(plans, p)
		// One append and no empty object, as on S3: then the claim itself must not exist.
		caps := mem.Options{Appends: 1 + i%2}
		qs = append(qs, backends.Zone{Name: name, Bucket: faulty.Wrap(mem.New(caps), p)})
	}
	b, err := quorum.New(qs, quorum.Options{ZoneTimeout: 100 * time.Millisecond})
	require.NoError(t, err)
	t.Cleanup(func() { _ = b.Close() })
	return b, plans
}

func claim(b backends.Bucket, broker int32) (uint32, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	return incarnation.Claim(ctx, b, "cluster", broker, incarnation.Owner{Host: "h", PID: 1})
}

// wantClaim claims a number and checks it.
func wantClaim(t *testing.T, b backends.Bucket, broker int32, want uint32) {
	t.Helper()
	if got, err := claim(b, broker); err != nil || got != want {
		t.Fatalf("claim of broker %d: got %d, %v, want %d", broker, got, err, want)
	}
}

// If the clock is out of range, numbers fall back to a counter.
func TestClaimCountsPerBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // It is the year 2000.
		b, _ := zones(t)
		wantClaim(t, b, 1, 1)
		wantClaim(t, b, 1, 2)
		wantClaim(t, b, 1, 3)
		wantClaim(t, b, 2, 1)
		const years = 365 * 24 * time.Hour
		time.Sleep(100 * years)
		if got, err := claim(b, 1); err != nil || got < 1<<31 {
			t.Fatalf("claim in the year 2100: got %d, %v, want the seconds since 2026", got, err)
		}
		time.Sleep(100 * years)
		last, err := claim(b, 1)
		require.NoError(t, err)
		wantClaim(t, b, 1, last+1)
		wantClaim(t, b, 2, 2)
	})
}

// Numbers grow over any number of restarts, even if the buckets are emptied in between.
func TestClaimGrowsAfterZonesAreEmptied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)))
		b, _ := zones(t)
		var last uint32
		for start := range 20 {
			number, err := claim(b, 1)
			require.NoError(t, err)
			if number <= last {
				t.Fatalf("start %d: number %d after %d", start, number, last)
			}
			last = number
			if start%5 == 4 {
				deleteAll(t, b)
			}
			time.Sleep(time.Second) // systemd's restart delay
		}
	})
}

func deleteAll(t *testing.T, b backends.Bucket) {
	t.Helper()
	var names []string
	for o, err := range b.List(t.Context(), "") {
		require.NoError(t, err)
		names = append(names, o.Name)
	}
	if deleted, err := b.Delete(t.Context(), names); err != nil || len(deleted) == 0 {
		t.Fatalf("deleted %q, %v", deleted, err)
	}
}

// Concurrent claims must get distinct numbers, even if a bucket is down or loses responses.
func TestClaimIsExclusive(t *testing.T) {
	for name, faults := range map[string]faulty.Faults{
		"healthy": {}, "zone gone": {Fail: 1}, "lost responses": {LostAck: 0.5}, "hang": {Hang: 0.3},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, plans := zones(t)
				plans[1].Set(faults, faulty.Create, faulty.Append, faulty.List)
				const starts = 8
				got := make(chan uint32, starts)
				for range starts {
					go func() {
						n, err := claim(b, 1)
						if err != nil {
							t.Errorf("claim: %v", err)
						}
						got <- n
					}()
				}
				seen := map[uint32]bool{}
				for range starts {
					n := <-got
					if seen[n] {
						t.Errorf("incarnation %d was claimed twice", n)
					}
					seen[n] = true
				}
			})
		})
	}
}

func TestClaimRequiresQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, plans := zones(t)
		for _, p := range plans[:2] {
			p.Set(faulty.Faults{Fail: 1, Err: backends.ErrDenied}, faulty.Create, faulty.Append)
		}
		if n, err := claim(b, 1); !errors.Is(err, backends.ErrDenied) {
			t.Errorf("claimed %d, %v", n, err)
		}
	})
}

// Anyone who can write to a bucket chooses the length of a claim.
func TestReadRejectsAHugeClaim(t *testing.T) {
	_, err := incarnation.Read(t.Context(), mem.New(mem.Options{}), "cluster", 1, 1, 1<<40)
	require.ErrorContains(t, err, "1099511627776 bytes")
}
