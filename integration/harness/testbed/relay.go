package testbed

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// SetRelay sets remote.log.wal.storage.system.enable for all brokers.
func (t *Testbed) SetRelay(ctx context.Context, on bool) error {
	enable := kafka.Setting("remote.log.wal.storage.system.enable", strconv.FormatBool(on))
	return kafka.Configure(ctx, t.Admin(), []kadm.AlterConfig{enable})
}

// Relay enables or disables the relay and waits until all followers have switched.
func (t *Testbed) Relay(ctx context.Context, on bool) error {
	if err := t.SetRelay(ctx, on); err != nil {
		return err
	}
	if on {
		return t.AwaitRelayed(ctx)
	}
	return t.AwaitDirect(ctx)
}

// AwaitDirect waits until no replica fetcher accepts pointers.
func (t *Testbed) AwaitDirect(ctx context.Context) error {
	return await.Until(ctx, convergenceTimeout, "all followers fetch directly", func(ctx context.Context) error {
		return t.checkFetchers(ctx, func(fetchers uint32) bool { return fetchers == 0 })
	})
}

// AwaitRelayed waits until Relayed returns nil.
func (t *Testbed) AwaitRelayed(ctx context.Context) error {
	return await.Until(ctx, convergenceTimeout, "all followers fetch through the relay", t.Relayed)
}

// Relayed returns nil if every broker fetches from every other one through the relay. Every broker must lead a relayed
// partition that has replicas on all others.
func (t *Testbed) Relayed(ctx context.Context) error {
	return t.checkFetchers(ctx, func(fetchers uint32) bool { return fetchers > 0 })
}

// checkFetchers returns an error unless the number of relayed fetchers is valid for every pair of brokers.
func (t *Testbed) checkFetchers(ctx context.Context, valid func(uint32) bool) error {
	for _, z := range t.Zones {
		status, err := z.Status(ctx)
		if err != nil {
			return err
		}
		if len(status.GetRelay().GetPeers()) < len(t.Zones)-1 {
			return fmt.Errorf("the daemon of %s has %d peers", z.Name, len(status.GetRelay().GetPeers()))
		}
		for _, p := range status.GetRelay().GetPeers() {
			if !valid(p.GetFetchers()) {
				return fmt.Errorf("broker %d has %d relayed fetchers at broker %d; fallback reason: %q",
					p.GetBrokerId(), p.GetFetchers(), z.Broker.ID, p.GetDirectReason())
			}
		}
	}
	return nil
}

// Status returns the status of the zone's daemon. It times out after 5 s.
func (z *Zone) Status(ctx context.Context) (*walbridgev1.GetStatusResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	status, err := z.Daemon.Client().GetStatus(ctx, &walbridgev1.GetStatusRequest{})
	if err != nil {
		return nil, fmt.Errorf("status of the daemon of %s: %w", z.Name, errors.Join(err, z.Daemon.ExitErr()))
	}
	return status, nil
}

// StoredBytes returns the bytes of a topic that the zone's broker has replicated through a bucket since its daemon
// started. It lags by up to half a second, the interval of the agent's reports.
func (z *Zone) StoredBytes(ctx context.Context, topic string) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, convergenceTimeout)
	defer cancel()
	var id kadm.TopicID // A name can be reused.
	err := await.Until(ctx, convergenceTimeout, "the metadata includes "+topic, func(ctx context.Context) error {
		topics, err := z.testbed.Admin().ListTopics(ctx, topic)
		id = topics[topic].ID
		return errors.Join(err, topics.Error())
	})
	if err != nil {
		return 0, err
	}
	status, err := z.Daemon.Client().GetStatus(ctx, &walbridgev1.GetStatusRequest{Topics: true})
	if err != nil {
		return 0, fmt.Errorf("status of the daemon of %s: %w", z.Name, err)
	}
	for _, counters := range status.GetRelay().GetTopics() {
		if counters.GetTopicId() == base64.RawURLEncoding.EncodeToString(id[:]) {
			return int(counters.GetStoredBytes()), nil
		}
	}
	return 0, nil
}
