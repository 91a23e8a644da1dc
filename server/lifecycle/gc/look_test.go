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

func TestKind(t *testing.T) {
	const replicated, single, older = `{"kind":"replicated"}`, `{"kind":"single"}`, `{"host":"a"}`
	for name, tc := range map[string]struct {
		claims [zoneCount]string
		silent bool // the last zone
		want   incarnation.Kind
	}{
		"replicated":                         {claims: [...]string{replicated, replicated, replicated}, want: incarnation.Replicated},
		"a zone without the claim":           {claims: [...]string{"", replicated, replicated}, want: incarnation.Replicated},
		"a silent zone":                      {claims: [...]string{"", replicated, ""}, silent: true, want: incarnation.Replicated},
		"single":                             {claims: [...]string{single, single, ""}, want: incarnation.Unreplicated},
		"a claim of a start that failed":     {claims: [...]string{replicated, single, single}, want: incarnation.Unreplicated},
		"a start before there were kinds":    {claims: [...]string{older, older, older}, want: incarnation.Unreplicated},
		"no claim":                           {want: incarnation.Unreplicated},
		"perhaps a claim in the silent zone": {silent: true},
		"a claim that cannot be read":        {claims: [...]string{replicated, "damaged", ""}},
		"one that says single, and one that cannot be read": {claims: [...]string{"damaged", single, ""}, want: incarnation.Unreplicated},
	} {
		t.Run(name, func(t *testing.T) {
			opts := Options{ClusterID: cluster, BrokerID: broker}
			for _, claim := range tc.claims {
				zone := &store{Bucket: mem.New(mem.Options{})}
				if claim != "" {
					zone.put(t, incarnation.ClaimName(cluster, broker, 1), claim)
				}
				opts.Zones = append(opts.Zones, backends.Zone{Bucket: zone.Bucket})
			}
			s := New(opts)
			looks := s.look(t.Context(), true)
			if tc.silent {
				looks[zoneCount-1] = look{err: errDown}
			}
			if got := s.kind(t.Context(), looks, 1); got != tc.want {
				t.Errorf("got %q, want %q", got, tc.want)
			}
		})
	}
}

// A store may list a new claim with length 0 for a while. The daemon knows all the same what it stores itself.
func TestOwnKinds(t *testing.T) {
	zone, clock := &store{Bucket: mem.New(mem.Options{})}, incarnation.NewClock(time.Now())
	if _, err := zone.Create(t.Context(), incarnation.ClaimName(cluster, broker, 7)); err != nil {
		t.Fatal(err)
	}
	zone.put(t, objectName(7, clock.Now()), "frame")
	plan, err := New(Options{
		ClusterID: cluster, BrokerID: broker, Zones: []backends.Zone{{Bucket: zone.Bucket}}, Quorum: 1, Clock: clock,
		Incarnations: map[uint32]incarnation.Kind{7: incarnation.Replicated}, Retention: time.Hour, Pins: func() *RetentionPins { return nil },
	}).Plan(t.Context())
	if err != nil || len(plan.Windows) != 1 || plan.Windows[0].Kind != incarnation.Replicated {
		t.Errorf("got %+v, %v", plan, err)
	}
}

// After an outage there may be more claims than one request deletes.
func TestManyClaims(t *testing.T) {
	const claims = namesPerCall + 1
	zone := &store{Bucket: mem.New(mem.Options{})}
	var d due
	for n := range uint32(claims) {
		d.claims = append(d.claims, n)
		zone.put(t, incarnation.ClaimName(cluster, broker, n), "{}")
	}
	s := New(Options{ClusterID: cluster, BrokerID: broker, Zones: []backends.Zone{{Bucket: zone.Bucket}}})
	if err := s.delete(t.Context(), s.zones[0], d); err != nil {
		t.Error(err)
	}
	if left := s.look(t.Context(), true)[0]; left.err != nil || len(left.claims) > 0 {
		t.Errorf("%d claims are left, %v", len(left.claims), left.err)
	}
}

// Years of single replicas take longer to list than a claim may take to be read.
func TestManyMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := slowDirs{mem.New(mem.Options{})}
		s := New(Options{ClusterID: cluster, BrokerID: broker, Zones: []backends.Zone{{Bucket: slow}}})
		if l := s.look(t.Context(), true)[0]; l.err != nil {
			t.Error(l.err)
		}
	})
}

type slowDirs struct{ *mem.Bucket }

func (s slowDirs) Dirs(ctx context.Context, dir string) ([]string, error) {
	select {
	case <-time.After(2 * time.Minute):
		return s.Bucket.Dirs(ctx, dir)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// What is repaired is data of single replicas that stays, once nobody writes to its minute any more.
func TestStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(incarnation.Time(1000)))
		zone := &store{Bucket: mem.New(mem.Options{})}
		zone.put(t, incarnation.ClaimName(cluster, broker, 8), `{"kind":"single"}`) // An earlier start.
		object := func(number uint32) {
			zone.put(t, objectName(number, time.Now()), "frame")
		}
		object(8)
		clock, began := incarnation.NewClock(time.Now()), time.Now()
		var mu sync.Mutex // The Sweeper is not always idle when the test looks.
		var stays []string
		s := New(Options{
			ClusterID: cluster, BrokerID: broker, Zones: []backends.Zone{{Bucket: zone.Bucket}}, Quorum: 1, Clock: clock,
			Incarnations: map[uint32]incarnation.Kind{10: incarnation.Replicated, 11: incarnation.Unreplicated}, Retention: 10 * time.Minute,
			MaxOpenTime: 3 * time.Minute, Pins: func() *RetentionPins { return &RetentionPins{Oldest: Window{11, began.Add(5 * time.Minute)}} },
			OnRetained: func(minutes []string, away []bool) {
				if len(away) != 1 || away[0] {
					t.Errorf("zones that are away: %t", away)
				}
				mu.Lock()
				stays = minutes
				mu.Unlock()
			},
		})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { s.Run(ctx) })
		for minute := range 30 {
			object(10)
			object(11)
			synctest.Wait()
			// Of its own data, that of the minutes 1 to 3 after the last one is open. Old data that is not needed goes after 14 minutes.
			mu.Lock()
			if want := max(0, minute-3); minute < 10 && len(stays) != want && len(stays) != want+1 {
				t.Errorf("after %d minutes %d minutes stay: %q", minute, len(stays), stays)
			}
			mu.Unlock()
			time.Sleep(time.Minute)
		}
		cancel()
		running.Wait()
		for _, dir := range stays {
			if m, err := frame.ParseWindowDir(dir); err != nil || m.Before(began.Add(time.Minute)) {
				t.Errorf("%s stays", dir)
			}
		}
	})
}
