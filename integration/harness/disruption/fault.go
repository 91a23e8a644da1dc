package disruption

import (
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// A Fault disrupts a zone until its [Repair] is called.
type Fault func(context.Context, *testbed.Testbed, *testbed.Zone) (Repair, error)

// A Repair ends a fault. It may be called from another goroutine.
type Repair func(context.Context) error

// RepairAll runs the repairs concurrently, because a restarted daemon is not ready until its buckets respond.
func RepairAll(ctx context.Context, repairs ...Repair) error {
	var group errgroup.Group
	for _, repair := range repairs {
		group.Go(func() error { return repair(ctx) })
	}
	return group.Wait()
}

// KillDaemon sends SIGKILL to the zone's daemon.
func KillDaemon(_ context.Context, _ *testbed.Testbed, z *testbed.Zone) (Repair, error) {
	z.Daemon.Kill()
	return z.Daemon.Start, nil
}

// StopDaemon shuts the zone's daemon down gracefully.
func StopDaemon(ctx context.Context, _ *testbed.Testbed, z *testbed.Zone) (Repair, error) {
	return z.Daemon.Start, z.Daemon.Stop(ctx)
}

// PauseDaemon sends SIGSTOP to the zone's daemon.
func PauseDaemon(_ context.Context, _ *testbed.Testbed, z *testbed.Zone) (Repair, error) {
	resume := func(context.Context) error { return z.Daemon.Resume() }
	return resume, z.Daemon.Pause()
}

// KillBroker sends SIGKILL to the zone's broker.
func KillBroker(_ context.Context, _ *testbed.Testbed, z *testbed.Zone) (Repair, error) {
	z.Broker.Kill()
	return z.Broker.Start, nil
}

// StopBroker performs a controlled shutdown of the zone's broker.
func StopBroker(ctx context.Context, _ *testbed.Testbed, z *testbed.Zone) (Repair, error) {
	return z.Broker.Start, z.Broker.Stop(ctx)
}

// PauseBroker sends SIGSTOP to the zone's broker.
func PauseBroker(_ context.Context, _ *testbed.Testbed, z *testbed.Zone) (Repair, error) {
	resume := func(context.Context) error { return z.Broker.Resume() }
	return resume, z.Broker.Pause()
}

// LoseZone fails the zone's broker, daemon and bucket.
func LoseZone(_ context.Context, _ *testbed.Testbed, z *testbed.Zone) (Repair, error) {
	z.Fail()
	return z.Recover, nil
}

// PartitionNetwork blocks the traffic between a zone and the next one.
func PartitionNetwork(outbound, inbound bool) Fault {
	return func(_ context.Context, bed *testbed.Testbed, z *testbed.Zone) (Repair, error) {
		next := bed.Zones[z.Broker.ID%len(bed.Zones)]
		if outbound {
			bed.Cut(z, next)
		}
		if inbound {
			bed.Cut(next, z)
		}
		return func(context.Context) error {
			bed.Heal()
			return nil
		}, nil
	}
}

// FailBucket fails an S3 operation of the zone's bucket, or all operations if op is empty.
func FailBucket(op string, kind s3test.Kind) Fault {
	return func(_ context.Context, _ *testbed.Testbed, z *testbed.Zone) (Repair, error) {
		return failBuckets(op, kind, z.Bucket), nil
	}
}

// FailAllBuckets is like [FailBucket], but applies to the buckets of all zones.
func FailAllBuckets(op string, kind s3test.Kind) Fault {
	return func(_ context.Context, bed *testbed.Testbed, _ *testbed.Zone) (Repair, error) {
		return failBuckets(op, kind, bed.Buckets...), nil
	}
}

func failBuckets(op string, kind s3test.Kind, buckets ...*s3test.Server) Repair {
	for _, bucket := range buckets {
		bucket.Inject(s3test.Fault{Op: op, Kind: kind, Times: -1})
	}
	return func(context.Context) error {
		for _, bucket := range buckets {
			bucket.Heal()
		}
		return nil
	}
}
