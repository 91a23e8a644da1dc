package noharm

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// thing is a case: it must do no harm, or must work while the broker runs.
type thing struct {
	name string
	run  func(context.Context, *rig) error
}

// on runs the case. It fails at once if the broker has died in an earlier one.
func (c thing) on(ctx context.Context, r *rig) error {
	if err := r.leader().ExitErr(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, longest, fmt.Errorf("not done within %v", longest))
	defer cancel()
	return c.run(ctx, r)
}

// longest is more than any case takes on a busy machine.
const longest = 4 * time.Minute

// all are all there are, in the order that they need: each leaves the daemon reachable and the upload on.
var all = slices.Concat(conditions, operations, returns)

// records is how many a case produces.
const records = 6_000

// conditions are what may become of a daemon.
var conditions = []thing{
	{"healthy", func(ctx context.Context, r *rig) error { return r.serves(ctx, records) }},
	{"down", func(ctx context.Context, r *rig) error {
		r.target.Down()
		return r.storesNothing(ctx)
	}},
	{"mute", with(mute())},
	{"hung", with(answering(hung))},
	{"full", with(answering(full))},
	{"noise", with(noise())},
	{"rubbish", with(answering(rubbish))},
	{"fields_missing", with(answering(empty))},
	{"old_version", with(unimplemented())},
	{"slow", slowly},
	{"restarted", restarted},
	{"caught_up", caughtUp},
}

// with is the case of a daemon that stores nothing.
func with(s server) func(context.Context, *rig) error {
	return func(ctx context.Context, r *rig) error {
		if err := r.target.Serve(s); err != nil {
			return err
		}
		return r.storesNothing(ctx)
	}
}

// storesNothing has the broker serve without a daemon to speak of, and wants none of it to count as stored.
func (r *rig) storesNothing(ctx context.Context) error {
	before, err := r.jmx(ctx)
	if err != nil {
		return err
	}
	if err := r.serves(ctx, records); err != nil {
		return err
	}
	after, err := r.jmx(ctx)
	if err != nil {
		return err
	}
	if after.Records != before.Records {
		return fmt.Errorf("%d records count as stored", after.Records-before.Records)
	}
	return nil
}

// slowly has every answer of the daemon come late; some are in time all the same.
func slowly(ctx context.Context, r *rig) error {
	r.target.Down()
	before, err := r.jmx(ctx)
	if err != nil {
		return err
	}
	if err := r.target.Serve(relay(r.daemon.Socket(), 300*time.Millisecond)); err != nil {
		return err
	}
	if err := r.serves(ctx, records); err != nil {
		return err
	}
	return r.metric(ctx, "records-total", func(now float64) bool { return now > float64(before.Records) })
}

// restarted has the daemon stopped, killed and started while records are produced.
func restarted(ctx context.Context, r *rig) error {
	if err := r.healthy(); err != nil {
		return err
	}
	served := make(chan error, 1)
	go func() { served <- r.serves(ctx, 3*records) }()
	err := func() error {
		for range 2 {
			if err := r.daemon.Stop(ctx); err != nil {
				return err
			}
			if err := r.daemon.Start(ctx); err != nil {
				return err
			}
			r.daemon.Kill()
			if err := r.daemon.Start(ctx); err != nil {
				return err
			}
		}
		return nil
	}()
	if served := <-served; served != nil {
		return served
	}
	return err
}

// caughtUp wants everything that the cases before have produced to a single replica in the WAL, and the replicated
// partitions without a lag.
func caughtUp(ctx context.Context, r *rig) error {
	if err := r.caughtUp(ctx, single); err != nil {
		return err
	}
	return r.metric(ctx, "lag-records", is(0))
}
