//go:build integration

package relay_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// A fault disrupts a zone and returns a function that repairs it. The function may be called from another goroutine.
type fault func(t *testing.T, c cluster, z *testbed.Zone) repair

type repair func(context.Context) error

func killDaemon(_ *testing.T, _ cluster, z *testbed.Zone) repair {
	z.Daemon.Kill()
	return z.Daemon.Start
}

func stopDaemon(t *testing.T, _ cluster, z *testbed.Zone) repair {
	require.NoError(t, z.Daemon.Stop(t.Context()))
	return z.Daemon.Start
}

func pauseDaemon(t *testing.T, _ cluster, z *testbed.Zone) repair {
	require.NoError(t, z.Daemon.Pause())
	return func(context.Context) error { return z.Daemon.Resume() }
}

func killBroker(_ *testing.T, _ cluster, z *testbed.Zone) repair {
	z.Broker.Kill()
	return z.Broker.Start
}

func stopBroker(t *testing.T, _ cluster, z *testbed.Zone) repair {
	require.NoError(t, z.Broker.Stop(t.Context()))
	return z.Broker.Start
}

func pauseBroker(t *testing.T, _ cluster, z *testbed.Zone) repair {
	require.NoError(t, z.Broker.Pause())
	return func(context.Context) error { return z.Broker.Resume() }
}

func loseZone(_ *testing.T, _ cluster, z *testbed.Zone) repair {
	z.Fail()
	return z.Recover
}

// partitionNetwork blocks the traffic between a zone and the next one.
func partitionNetwork(outbound, inbound bool) fault {
	return func(_ *testing.T, c cluster, z *testbed.Zone) repair {
		next := c.Zones[z.Broker.ID%len(c.Zones)]
		if outbound {
			c.Cut(z, next)
		}
		if inbound {
			c.Cut(next, z)
		}
		return func(context.Context) error { c.Heal(); return nil }
	}
}

// failBucket fails an S3 operation, or all of them if op is empty.
func failBucket(op string, kind s3test.Kind) fault {
	return func(_ *testing.T, _ cluster, z *testbed.Zone) repair {
		z.Bucket.Inject(s3test.Fault{Op: op, Kind: kind, Times: -1})
		return func(context.Context) error { z.Bucket.Heal(); return nil }
	}
}

func failAllBuckets(op string, kind s3test.Kind) fault {
	return func(t *testing.T, c cluster, _ *testbed.Zone) repair {
		var repairs []repair
		for _, z := range c.Zones {
			repairs = append(repairs, failBucket(op, kind)(t, c, z))
		}
		return func(ctx context.Context) error { return repairAll(ctx, repairs...) }
	}
}

// repairAll runs the repairs concurrently, because a restarted daemon is not ready until its buckets respond.
func repairAll(ctx context.Context, repairs ...repair) error {
	var group errgroup.Group
	for _, r := range repairs {
		group.Go(func() error { return r(ctx) })
	}
	return group.Wait()
}
