package testbed

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// SetRelay sets walbridge.relay.enable for all brokers.
func (t *Testbed) SetRelay(ctx context.Context, on bool) error {
	value := strconv.FormatBool(on)
	return kafka.Configure(ctx, t.Admin(), []kadm.AlterConfig{{Name: "walbridge.relay.enable", Value: &value}})
}

// Relay has followers replicate through the store, or directly, and returns when all of them do.
func (t *Testbed) Relay(ctx context.Context, on bool) error {
	if err := t.SetRelay(ctx, on); err != nil {
		return err
	}
	if on {
		return t.AwaitRelayed(ctx)
	}
	return t.AwaitDirect(ctx)
}

// AwaitDirect waits until no replica fetcher is connected through a daemon.
func (t *Testbed) AwaitDirect(ctx context.Context) error {
	return await.Until(ctx, settled, "all followers fetch directly", func(ctx context.Context) error {
		return t.fetchers(ctx, func(fetchers uint32) bool { return fetchers == 0 })
	})
}

// AwaitRelayed waits until Relayed returns nil.
func (t *Testbed) AwaitRelayed(ctx context.Context) error {
	return await.Until(ctx, settled, "all followers fetch through the store", t.Relayed)
}

// Relayed returns nil if every broker fetches from every other one through the store. Every broker must lead a relayed
// partition that has replicas on all others.
func (t *Testbed) Relayed(ctx context.Context) error {
	return t.fetchers(ctx, func(fetchers uint32) bool { return fetchers > 0 })
}

// fetchers returns an error unless the number of relayed fetchers is right between all brokers.
func (t *Testbed) fetchers(ctx context.Context, right func(uint32) bool) error {
	for _, z := range t.Zones {
		status, err := z.Status(ctx)
		if err != nil {
			return err
		}
		if len(status.GetRelay().GetPeers()) < len(t.Zones)-1 {
			return fmt.Errorf("the daemon of %s knows %d peers", z.Name, len(status.GetRelay().GetPeers()))
		}
		for _, p := range status.GetRelay().GetPeers() {
			if !right(p.GetFetchers()) {
				return fmt.Errorf("broker %d has %d relayed fetchers at broker %d; there fetches are direct because %q",
					p.GetBrokerId(), p.GetFetchers(), z.Broker.ID, p.GetFallbackReason())
			}
		}
	}
	return nil
}

// Status is what the zone's daemon says of itself.
func (z *Zone) Status(ctx context.Context) (*walbridgev1.GetStatusResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	status, err := z.Daemon.Client().GetStatus(ctx, &walbridgev1.GetStatusRequest{})
	if err != nil {
		return nil, fmt.Errorf("status of the daemon of %s: %w", z.Name, errors.Join(err, z.Daemon.ExitErr()))
	}
	return status, nil
}
