package gc

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/incarnation"
)

func TestReadKind(t *testing.T) {
	const replicated, unreplicated, older = `{"kind":"replicated"}`, `{"kind":"single"}`, `{"host":"a"}`
	const relayed = `{"kind":"relayed"}`
	for name, tc := range map[string]struct {
		claims      [zoneCount]string
		unreachable bool // the last zone
		want        incarnation.Kind
	}{
		"replicated":             {claims: [...]string{replicated, replicated, replicated}, want: incarnation.Replicated},
		"missing in one bucket":  {claims: [...]string{"", replicated, replicated}, want: incarnation.Replicated},
		"one bucket unreachable": {claims: [...]string{"", replicated, ""}, unreachable: true, want: incarnation.Replicated},
		"RF=1":                   {claims: [...]string{unreplicated, unreplicated, ""}, want: incarnation.Unreplicated},
		"leftover failed claim":  {claims: [...]string{replicated, unreplicated, unreplicated}, want: incarnation.Unreplicated},
		"relayed":                {claims: [...]string{relayed, relayed, ""}, want: incarnation.Relayed},
		"leftover relayed claim": {claims: [...]string{replicated, replicated, relayed}, want: incarnation.Replicated},
		"relayed and RF=1":       {claims: [...]string{relayed, unreplicated, ""}, want: incarnation.Unreplicated},
		"claim without a kind":   {claims: [...]string{older, older, older}, want: incarnation.Unreplicated},
		"no claim":               {want: incarnation.Unreplicated},
		"no reachable claim":     {unreachable: true},
		"unreadable claim":       {claims: [...]string{replicated, "damaged", ""}},
		"RF=1 and unreadable":    {claims: [...]string{"damaged", unreplicated, ""}, want: incarnation.Unreplicated},
	} {
		t.Run(name, func(t *testing.T) {
			opts := Options{ClusterID: cluster, BrokerID: broker}
			for _, claim := range tc.claims {
				zone := &checkedBucket{Bucket: mem.New(mem.Options{})}
				if claim != "" {
					zone.put(t, incarnation.ClaimName(cluster, broker, 1), claim)
				}
				opts.Zones = append(opts.Zones, backends.Zone{Bucket: zone.Bucket})
			}
			c := New(opts)
			listings := c.listBuckets(t.Context(), true)
			if tc.unreachable {
				listings[zoneCount-1] = listing{err: errDown}
			}
			if got := c.readKind(t.Context(), listings, 1); got != tc.want {
				t.Errorf("got %q, want %q", got, tc.want)
			}
		})
	}
}

// A backend may list a new claim with length 0, so the daemon must not depend on reading its own claims.
func TestOwnKinds(t *testing.T) {
	zone, clock := &checkedBucket{Bucket: mem.New(mem.Options{})}, incarnation.NewClock(time.Now())
	if _, err := zone.Create(t.Context(), incarnation.ClaimName(cluster, broker, 7)); err != nil {
		t.Fatal(err)
	}
	zone.put(t, objectName(7, clock.Now()), "frame")
	plan, err := New(Options{
		ClusterID: cluster, BrokerID: broker, Zones: []backends.Zone{{Bucket: zone.Bucket}}, Quorum: 1, Clock: clock,
		Incarnations: map[uint32]incarnation.Kind{7: incarnation.Replicated}, Retention: time.Hour,
		Pins: func() *RetentionPins { return nil },
	}).Plan(t.Context())
	if err != nil || len(plan.Windows) != 1 || plan.Windows[0].Kind != incarnation.Replicated {
		t.Errorf("got %+v, %v", plan, err)
	}
}

// After an outage there may be more claims than one request deletes.
func TestManyClaims(t *testing.T) {
	const claims = deleteBatchSize + 1
	zone := &checkedBucket{Bucket: mem.New(mem.Options{})}
	var d bucketPlan
	for n := range uint32(claims) {
		d.claims = append(d.claims, n)
		zone.put(t, incarnation.ClaimName(cluster, broker, n), "{}")
	}
	c := New(Options{ClusterID: cluster, BrokerID: broker, Zones: []backends.Zone{{Bucket: zone.Bucket}}})
	if err := c.execute(t.Context(), c.zones[0], d); err != nil {
		t.Error(err)
	}
	if remaining := c.listBuckets(t.Context(), true)[0]; remaining.err != nil || len(remaining.claims) > 0 {
		t.Errorf("%d claims are left, %v", len(remaining.claims), remaining.err)
	}
}

// Listing years of RF=1 windows may take longer than claimsTimeout.
func TestSlowWindowListing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := slowDirs{mem.New(mem.Options{})}
		c := New(Options{ClusterID: cluster, BrokerID: broker, Zones: []backends.Zone{{Bucket: slow}}})
		if l := c.listBuckets(t.Context(), true)[0]; l.err != nil {
			t.Error(l.err)
		}
	})
}

type slowDirs struct{ *mem.Bucket }

func (c slowDirs) Dirs(ctx context.Context, dir string) ([]string, error) {
	select {
	case <-time.After(2 * time.Minute):
		return c.Bucket.Dirs(ctx, dir)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// OnRetained reports retained RF=1 windows once they are closed to writes.
func TestOnRetained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(incarnation.Time(1000)))
		zone := &checkedBucket{Bucket: mem.New(mem.Options{})}
		zone.put(t, incarnation.ClaimName(cluster, broker, 8), `{"kind":"single"}`) // An earlier incarnation.
		object := func(number uint32) {
			zone.put(t, objectName(number, time.Now()), "frame")
		}
		object(8)
		clock, startTime := incarnation.NewClock(time.Now()), time.Now()
		var mu sync.Mutex // guards retained
		var retained []string
		c := New(Options{
			ClusterID: cluster, BrokerID: broker, Zones: []backends.Zone{{Bucket: zone.Bucket}}, Quorum: 1, Clock: clock,
			Incarnations: map[uint32]incarnation.Kind{10: incarnation.Replicated, 11: incarnation.Unreplicated},
			Retention:    10 * time.Minute,
			MaxOpenTime:  3 * time.Minute, Pins: func() *RetentionPins {
				return &RetentionPins{Oldest: Window{11,
					startTime.Add(5 * time.Minute)}}
			},
			OnRetained: func(windows []string, unreachable []bool) {
				if len(unreachable) != 1 || unreachable[0] {
					t.Errorf("unreachable = %t", unreachable)
				}
				mu.Lock()
				retained = windows
				mu.Unlock()
			},
		})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { c.Run(ctx) })
		for minute := range 30 {
			object(10)
			object(11)
			synctest.Wait()
			// The last three windows are still open. Unpinned windows expire after 14 minutes.
			mu.Lock()
			if want := max(0, minute-3); minute < 10 && len(retained) != want && len(retained) != want+1 {
				t.Errorf("after %d minutes, %d windows are retained: %q", minute, len(retained), retained)
			}
			mu.Unlock()
			time.Sleep(time.Minute)
		}
		cancel()
		running.Wait()
		for _, dir := range retained {
			if m, err := frame.ParseWindowDir(dir); err != nil || m.Before(startTime.Add(time.Minute)) {
				t.Errorf("%s was retained", dir)
			}
		}
	})
}
