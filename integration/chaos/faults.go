package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// fault is what can go wrong in a zone.
type fault struct {
	name string
	// begin lets it happen and returns what ends it.
	begin func(ctx context.Context, r *rig, zone int) (end func(context.Context) error, err error)
	// all says that it leaves nothing of the zone for another fault.
	all bool
}

// serving are faults of brokers, of the network between them, and of who leads. Only one happens at a time, when all
// replicas are in sync, so that producers always find two of them.
var serving = []fault{
	{name: "broker killed", begin: func(_ context.Context, r *rig, zone int) (func(context.Context) error, error) {
		b := r.bed.Zones[zone].Broker
		b.Kill()
		return b.Start, nil
	}},
	{name: "broker frozen", begin: func(_ context.Context, r *rig, zone int) (func(context.Context) error, error) {
		b := r.bed.Zones[zone].Broker
		return func(context.Context) error { return b.Resume() }, b.Pause()
	}},
	{name: "broker restarted", begin: func(ctx context.Context, r *rig, zone int) (func(context.Context) error, error) {
		b := r.bed.Zones[zone].Broker
		return b.Start, b.Stop(ctx)
	}},
	{name: "zone lost", all: true, begin: func(_ context.Context, r *rig, zone int) (func(context.Context) error, error) {
		z := r.bed.Zones[zone]
		z.Lose()
		return z.Return, nil
	}},
	{name: "nothing gets to the next zone", begin: cut(true, false)},
	{name: "nothing comes from the next zone", begin: cut(false, true)},
	{name: "cut off from the next zone", begin: cut(true, true)},
	{name: "leaders moved", begin: moveLeaders},
	{name: "replicas moved", begin: moveReplicas},
}

// carrying are faults of daemons and buckets. One of them accompanies each of the others.
var carrying = []fault{
	{name: "daemon killed", begin: func(_ context.Context, r *rig, zone int) (func(context.Context) error, error) {
		d := r.bed.Zones[zone].Daemon
		d.Kill()
		return d.Start, nil
	}},
	{name: "daemon frozen", begin: func(_ context.Context, r *rig, zone int) (func(context.Context) error, error) {
		d := r.bed.Zones[zone].Daemon
		return func(context.Context) error { return d.Resume() }, d.Pause()
	}},
	{name: "daemon restarted", begin: func(ctx context.Context, r *rig, zone int) (func(context.Context) error, error) {
		d := r.bed.Zones[zone].Daemon
		return d.Start, d.Stop(ctx)
	}},
	{name: "bucket down", begin: bucket(s3test.Fault{Kind: s3test.Reset})},
	{name: "bucket mute", begin: bucket(s3test.Fault{Kind: s3test.Hang})},
	{name: "bucket slow", begin: bucket(s3test.Fault{Kind: s3test.Slow})},
	{name: "bucket full", begin: bucket(s3test.Fault{Op: s3test.PutObject, Kind: s3test.Internal})},
	{name: "bucket corrupting", begin: bucket(s3test.Fault{Op: s3test.GetObject, Kind: s3test.Flipped})},
	{name: "all buckets mute", begin: allBuckets(s3test.Fault{Kind: s3test.Hang})},
	{name: "all buckets slow", begin: allBuckets(s3test.Fault{Kind: s3test.Slow})},
	{name: "all buckets corrupting", begin: allBuckets(s3test.Fault{Op: s3test.GetObject, Kind: s3test.Flipped})},
}

func cut(there, back bool) func(context.Context, *rig, int) (func(context.Context) error, error) {
	return func(_ context.Context, r *rig, zone int) (func(context.Context) error, error) {
		a, b := r.bed.Zones[zone], r.bed.Zones[(zone+1)%len(r.bed.Zones)]
		if there {
			r.bed.Cut(a, b)
		}
		if back {
			r.bed.Cut(b, a)
		}
		return func(context.Context) error {
			r.bed.Heal()
			return nil
		}, nil
	}
}

func bucket(f s3test.Fault) func(context.Context, *rig, int) (func(context.Context) error, error) {
	return func(ctx context.Context, r *rig, zone int) (func(context.Context) error, error) {
		return breakBuckets(f, r.bed.Zones[zone])
	}
}

func allBuckets(f s3test.Fault) func(context.Context, *rig, int) (func(context.Context) error, error) {
	return func(ctx context.Context, r *rig, _ int) (func(context.Context) error, error) {
		return breakBuckets(f, r.bed.Zones...)
	}
}

func breakBuckets(f s3test.Fault, zones ...*testbed.Zone) (func(context.Context) error, error) {
	f.Times = -1
	for _, z := range zones {
		z.Bucket.Inject(f)
	}
	return func(context.Context) error {
		for _, z := range zones {
			z.Bucket.Heal()
		}
		return nil
	}, nil
}

// moveLeaders makes the zone's broker the preferred leader of everything, and elects it.
func moveLeaders(ctx context.Context, r *rig, zone int) (func(context.Context) error, error) {
	first := int32(zone + 1)
	replicas := []int32{first, first%3 + 1, (first+1)%3 + 1}
	if err := r.assign(ctx, func(int32) []int32 { return replicas }); err != nil {
		return nil, err
	}
	if _, err := r.bed.Admin().ElectLeaders(ctx, kadm.ElectPreferredReplica, r.everything()); err != nil {
		return nil, err
	}
	return r.spread, nil
}

// moveReplicas deletes the replicas in the zone. They come back from nothing.
func moveReplicas(ctx context.Context, r *rig, zone int) (func(context.Context) error, error) {
	first := int32(zone + 1)
	return r.spread, r.assign(ctx, func(int32) []int32 { return []int32{first%3 + 1, (first+1)%3 + 1} })
}

// spread gives every partition a replica in each zone, and each broker its share of the leaders.
func (r *rig) spread(ctx context.Context) error {
	return r.assign(ctx, func(partition int32) []int32 {
		return []int32{partition%3 + 1, (partition+1)%3 + 1, (partition+2)%3 + 1}
	})
}

func (r *rig) assign(ctx context.Context, replicas func(partition int32) []int32) error {
	for _, t := range r.traffic {
		if err := r.bed.Assign(ctx, t.topic, replicas); err != nil {
			return err
		}
	}
	return nil
}

func (r *rig) everything() kadm.TopicsSet {
	all := kadm.TopicsSet{}
	for _, t := range r.traffic {
		for id := range t.partitions {
			all.Add(t.topic, int32(id))
		}
	}
	return all
}

// step is a part of the schedule: two faults, of which the one that begins first ends last.
type step struct {
	serving, carrying fault
	zones             [2]int
	apart, hold       time.Duration
	carryingFirst     bool
}

func (s step) String() string {
	return fmt.Sprintf("%s in zone %d, %s in zone %d, for %v", s.serving.name, s.zones[0]+1, s.carrying.name, s.zones[1]+1,
		s.hold.Round(time.Millisecond))
}

// schedule makes steps, the same ones for the same seed. Every fault comes before any comes again.
type schedule struct {
	rand              *rand.Rand
	serving, carrying []fault
}

func newSchedule(seed uint64) *schedule { return &schedule{rand: rand.New(rand.NewPCG(seed, 0))} }

func (s *schedule) next() step {
	draw := func(left *[]fault, all []fault) fault {
		if len(*left) == 0 {
			for _, i := range s.rand.Perm(len(all)) {
				*left = append(*left, all[i])
			}
		}
		f := (*left)[0]
		*left = (*left)[1:]
		return f
	}
	zone := s.rand.IntN(3)
	// Many are short: what is half noticed is the hardest.
	upTo := func(most time.Duration) time.Duration {
		luck := s.rand.Float64()
		return 50*time.Millisecond + time.Duration(luck*luck*float64(most))
	}
	next := step{
		serving: draw(&s.serving, serving), carrying: draw(&s.carrying, carrying), zones: [2]int{zone, s.rand.IntN(3)},
		apart: upTo(2 * time.Second), hold: upTo(12 * time.Second), carryingFirst: s.rand.IntN(2) == 0,
	}
	if next.serving.all && next.zones[0] == next.zones[1] {
		next.zones[1] = (zone + 1) % 3
	}
	return next
}
