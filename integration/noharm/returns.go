package noharm

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/walbridge/walbridge/integration/harness/await"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// returns are daemons that come back to a broker that has work for them.
var returns = []thing{
	{"daemon_restarts_under_load", daemonRestartsUnderLoad},
	{"broker_restarts_without_daemon", brokerRestartsWithoutDaemon},
}

// soon is when the upload must go on after a daemon's return. The agent waits half a second at most; a busy machine more.
const soon = 30 * time.Second

// daemonRestartsUnderLoad wants copies from files, not bytes, soon after the daemon's restart.
func daemonRestartsUnderLoad(ctx context.Context, r *rig) error {
	if err := r.healthy(); err != nil {
		return err
	}
	stop, loaded := make(chan struct{}), make(chan error, 1)
	go func() {
		for {
			select {
			case <-stop:
				loaded <- nil
				return
			default:
			}
			if err := r.produce(ctx, records, single, replicated); err != nil {
				loaded <- err
				return
			}
		}
	}()
	err := func() error {
		if err := r.grows(ctx, time.Minute); err != nil {
			return fmt.Errorf("before the restart: %w", err)
		}
		before, err := r.metrics()
		if err != nil {
			return err
		}
		r.daemon.Kill()
		const failed = "failed-upload-requests-total"
		if err := r.metric(ctx, failed, func(now float64) bool { return now > before[failed] }); err != nil {
			return err
		}
		if err := r.daemon.Start(ctx); err != nil {
			return err
		}
		return r.grows(ctx, soon)
	}()
	close(stop)
	return errors.Join(err, <-loaded)
}

// grows waits until the daemon has read more from the broker's files than now.
func (r *rig) grows(ctx context.Context, atMost time.Duration) error {
	const read = "walbridge_server_source_bytes_total"
	before, err := r.daemon.Metric(ctx, read)
	if err != nil {
		return err
	}
	return await.Until(ctx, atMost, "the daemon reads from the broker's files", func(ctx context.Context) error {
		now, err := r.daemon.Metric(ctx, read)
		if err == nil && now <= before {
			err = errors.New("it has read nothing")
		}
		return err
	})
}

// brokerRestartsWithoutDaemon restarts the broker and has it take records while no daemon listens. All of them are to
// show as its lag, and the upload is to go on soon after the daemon's return.
func brokerRestartsWithoutDaemon(ctx context.Context, r *rig) error {
	if err := r.caughtUp(ctx, single); err != nil {
		return err
	}
	r.target.Down()
	if err := r.leader().Stop(ctx); err != nil {
		return err
	}
	if err := r.leader().Start(ctx); err != nil {
		return err
	}
	before, err := r.ends(ctx, single)
	if err != nil {
		return err
	}
	if err := r.produce(ctx, records, single); err != nil {
		return err
	}
	after, err := r.ends(ctx, single)
	if err != nil {
		return err
	}
	var produced int64
	for _, p := range of(single) {
		end, _ := after.Lookup(p.Topic, p.ID)
		was, _ := before.Lookup(p.Topic, p.ID)
		produced += end.Offset - was.Offset
	}
	if err := await.Until(ctx, timeout, "JMX shows the lag", func(ctx context.Context) error {
		seen, err := r.jmx(ctx)
		if err == nil && (seen.Partitions < partitions || seen.LagRecords < produced) {
			err = fmt.Errorf("%d records wait in %d partitions, JMX says %d in %d", produced, partitions, seen.LagRecords,
				seen.Partitions)
		}
		return err
	}); err != nil {
		return err
	}
	const recovered = "WAL upload has recovered"
	told, err := r.logged(recovered)
	if err != nil {
		return err
	}
	stored, err := r.framesWritten(ctx)
	if err != nil {
		return err
	}
	if err := r.healthy(); err != nil {
		return err
	}
	if err := await.Until(ctx, soon, "the upload goes on", func(ctx context.Context) error {
		now, err := r.framesWritten(ctx)
		if err == nil && now <= stored {
			err = errors.New("nothing was stored since the daemon's return")
		}
		return err
	}); err != nil {
		return err
	}
	if err := r.caughtUp(ctx, single); err != nil {
		return err
	}
	return await.Until(ctx, timeout, "the log says so", func(context.Context) error {
		now, err := r.logged(recovered)
		if err == nil && now <= told {
			err = fmt.Errorf("no new line %q", recovered)
		}
		return err
	})
}

func (r *rig) framesWritten(ctx context.Context) (uint64, error) {
	status, err := r.daemon.Client().GetStatus(ctx, &walbridgev1.GetStatusRequest{})
	return status.GetFramesWritten(), err
}
