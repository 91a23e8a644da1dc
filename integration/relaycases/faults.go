package relaycases

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

func offAndOn(ctx context.Context, r *rig) error {
	return errors.Join(r.bed.Relay(ctx, false), r.bed.Relay(ctx, true))
}

func restart(zone int) func(context.Context, *rig) error {
	return func(ctx context.Context, r *rig) error { return restartDaemon(ctx, r.bed.Zones[zone]) }
}

func restartAll(ctx context.Context, r *rig) error {
	for _, z := range r.bed.Zones {
		if err := restartDaemon(ctx, z); err != nil {
			return err
		}
	}
	return nil
}

func restartDaemon(ctx context.Context, z *testbed.Zone) error {
	if err := z.Daemon.Stop(ctx); err != nil {
		return err
	}
	return z.Daemon.Start(ctx)
}

func kill(zone int) func(context.Context, *rig) error {
	return func(_ context.Context, r *rig) error {
		r.bed.Zones[zone].Daemon.Kill()
		return nil
	}
}

func start(zone int) func(context.Context, *rig) error {
	return func(ctx context.Context, r *rig) error { return r.bed.Zones[zone].Daemon.Start(ctx) }
}

func pause(zone int) func(context.Context, *rig) error {
	return func(_ context.Context, r *rig) error { return r.bed.Zones[zone].Daemon.Pause() }
}

// pauseIdle pauses a daemon while nothing is produced. The stall is that of the first records afterwards.
func pauseIdle(zone int) func(context.Context, *rig) error {
	return func(ctx context.Context, r *rig) error {
		release := r.steady.Hold()
		defer release()
		return errors.Join(await.Sleep(ctx, 2*time.Second), r.bed.Zones[zone].Daemon.Pause())
	}
}

func resume(zone int) func(context.Context, *rig) error {
	return func(_ context.Context, r *rig) error { return r.bed.Zones[zone].Daemon.Resume() }
}

func bucketsFail(op string, kind s3test.Kind) func(context.Context, *rig) error {
	return func(_ context.Context, r *rig) error {
		for _, z := range r.bed.Zones {
			z.Bucket.Inject(s3test.Fault{Op: op, Kind: kind, Times: -1})
		}
		return nil
	}
}

func bucketsHeal(_ context.Context, r *rig) error {
	for _, z := range r.bed.Zones {
		z.Bucket.Heal()
	}
	return nil
}

// pauseBroker stops a follower's broker for a second, as a garbage collection may. It must not take the old signs of
// life for a dead daemon afterwards.
func pauseBroker(ctx context.Context, r *rig) error {
	broker := r.bed.Zones[follower].Broker
	if err := broker.Pause(); err != nil {
		return err
	}
	if err := errors.Join(await.Sleep(ctx, time.Second), broker.Resume()); err != nil {
		return err
	}
	// A fetcher that was cut would be direct during its cooldown. On a busy machine that happens, and counts as a stall only.
	timeout := 5 * time.Second
	if !r.exact {
		timeout = time.Minute
	}
	return await.Until(ctx, timeout, "the follower fetches through the store", func(ctx context.Context) error {
		return r.fetchesRelayed(ctx, broker.ID)
	})
}

// fetchesRelayed returns nil if the broker fetches from broker 1 through the store.
func (r *rig) fetchesRelayed(ctx context.Context, broker int) error {
	status, err := r.bed.Zones[leader].Status(ctx)
	if err != nil {
		return err
	}
	for _, p := range status.GetRelay().GetPeers() {
		if int(p.GetBrokerId()) == broker && p.GetFetchers() > 0 {
			return nil
		}
	}
	return fmt.Errorf("broker %d fetches directly", broker)
}

// catchUp has a follower die and come back, with all that it lacks to be fetched.
func catchUp(ctx context.Context, r *rig) error {
	z := r.bed.Zones[follower]
	z.Broker.Kill()
	return errors.Join(z.Broker.Start(ctx), r.inSync(ctx))
}

// oldFetch has a fetch stuck in a frozen daemon while its broker loses power and comes back with a shorter log. Then the
// fetch reaches the leader, which must not take it for a proof that the follower has what it lost.
func oldFetch(ctx context.Context, r *rig) error {
	z := r.bed.Zones[follower]
	if err := z.Daemon.Pause(); err != nil {
		return err
	}
	z.Broker.Kill()
	if err := r.bed.Shorten(z, r.topic, partitions); err != nil {
		return err
	}
	if err := z.Broker.Start(ctx); err != nil {
		return err
	}
	return errors.Join(z.Daemon.Resume(), r.inSync(ctx))
}
