package clients

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

const (
	// routeTimeout exceeds the relay's longest cooldown.
	routeTimeout = 90 * time.Second
	// routeSettleTime exceeds replica.fetch.wait.max.ms, so a window includes a second follower that was in a long poll.
	routeSettleTime = 600 * time.Millisecond
)

// setRelay enables or disables the relay, and waits until the bulk topic is on the corresponding route.
func (c *comparison) setRelay(ctx context.Context, on bool) error {
	c.relay = on
	if err := c.bed.SetRelay(ctx, on); err != nil {
		return err
	}
	if err := c.replaceHeldTopic(ctx); err != nil {
		return err
	}
	return c.awaitRoute(ctx, c.bulkTopic, on)
}

// replaceHeldTopic moves the bulk traffic to a new topic if the relay is enabled but holds the current one direct, so that
// a sample does not benefit from contention that an earlier workload caused.
func (c *comparison) replaceHeldTopic(ctx context.Context) error {
	if !c.relay {
		return nil
	}
	status, err := c.bed.Zones[0].Status(ctx)
	isHeld := slices.ContainsFunc(status.GetRelay().GetRoutes(), func(route *walbridgev1.TopicRoute) bool {
		return route.GetTopic() == c.bulkTopic && strings.Contains(route.GetReason(), "CPU contention")
	})
	if err != nil || !isHeld {
		return err
	}
	fmt.Fprintf(os.Stderr, "bench:   replacing %s, which is direct because of CPU contention\n", c.bulkTopic)
	if err := c.stopBulk(ctx); err != nil {
		return err
	}
	if err := c.startBulk(ctx); err != nil {
		return err
	}
	return c.awaitRoute(ctx, c.bulkTopic, true)
}

// measureRouteChanges measures the stall of each kind of route change.
func (c *comparison) measureRouteChanges(ctx context.Context) error {
	if err := c.setRelay(ctx, false); err != nil {
		return err
	}
	_, gap, err := c.consumeBulk(ctx, func() error {
		c.relay = true
		return errors.Join(c.bed.SetRelay(ctx, true), c.awaitRoute(ctx, c.bulkTopic, true))
	})
	if err != nil {
		return err
	}
	c.record(RouteStall, "bulk consumer, automatic to relayed", millis(gap))
	for _, n := range partitionCounts {
		if err := c.measureConfiguredChanges(ctx, n); err != nil {
			return err
		}
	}
	return c.leaveRoute(ctx)
}

// leaveRoute measures the bulk topic's automatic change to the direct route when an acks=all producer appears.
func (c *comparison) leaveRoute(ctx context.Context) error {
	if err := c.awaitRoute(ctx, c.bulkTopic, true); err != nil {
		return err
	}
	var longest time.Duration
	_, gap, err := c.consumeBulk(ctx, func() error {
		probe, err := c.startProbe(ctx, c.bulkTopic, bulkPartitions, 100)
		if err != nil {
			return err
		}
		defer probe.Close()
		err = c.awaitRoute(ctx, c.bulkTopic, false)
		longest = probe.MaxLatency(probe.Acks(time.Time{})[0].At) // The first record includes connecting.
		return err
	})
	c.record(RouteStall, "bulk consumer, automatic to direct", millis(gap))
	c.record(RouteStall, "acks=all producer, automatic to direct", millis(longest))
	return err
}

// measureConfiguredChanges sets a topic's routing to true and back to false while an acks=all producer writes to it.
func (c *comparison) measureConfiguredChanges(ctx context.Context, partitions int) error {
	topic := topicName("reroute", partitions)
	probe, err := c.startProbe(ctx, topic, partitions, 100)
	if err != nil {
		return err
	}
	defer probe.Close()
	for _, route := range []string{"relayed", "direct"} {
		relayed, start := route == "relayed", time.Now()
		change := kadm.AlterConfig{Name: routingConfig, Value: new(strconv.FormatBool(relayed))}
		if err := kafka.ConfigureTopic(ctx, c.bed.Admin(), topic, change); err != nil {
			return err
		}
		if err := c.awaitRoute(ctx, topic, relayed); err != nil {
			return err
		}
		probe.Pause()() // Wait for the record in flight.
		c.record(RouteStall, fmt.Sprintf("acks=all producer, configured to %s %dp", route, partitions), millis(probe.MaxLatency(start)))
	}
	return nil
}

// startProbe starts an acks=all producer with one record in flight, and waits for its first acknowledgement.
func (b *benchmark) startProbe(ctx context.Context, topic string, partitions int, rate float64) (*load.Steady, error) {
	probe, err := load.StartSteady(load.SteadyConfig{
		Client: b.bed.Client(), Topic: topic, Partitions: partitions, Rate: rate, Bytes: recordBytes,
	})
	if err != nil {
		return nil, err
	}
	err = await.Until(ctx, routeTimeout, "the probe writes to "+topic, func(context.Context) error {
		if probe.Acked() == 0 {
			return errors.New("no record is acknowledged")
		}
		return nil
	})
	if err != nil {
		probe.Close()
		return nil, err
	}
	return probe, nil
}

// awaitRoute waits until the topic's traffic has started or stopped passing through the leader's daemon, and then for
// routeSettleTime.
func (b *benchmark) awaitRoute(ctx context.Context, topic string, relayed bool) error {
	err := await.Until(ctx, routeTimeout, fmt.Sprintf("%s has relayed=%t", topic, relayed), func(ctx context.Context) error {
		before, err := b.relayCounters(ctx, topic)
		if err = errors.Join(err, await.Sleep(ctx, 250*time.Millisecond)); err != nil {
			return err
		}
		after, err := b.relayCounters(ctx, topic)
		bytes := after.GetStoredBytes() + after.GetInlineBytes() - before.GetStoredBytes() - before.GetInlineBytes()
		if err == nil && (bytes > 0) != relayed {
			return fmt.Errorf("%d bytes passed through the daemon", bytes)
		}
		return err
	})
	if err != nil {
		return err
	}
	return await.Sleep(ctx, routeSettleTime)
}

// relayCounters returns the topic's counters in the leader's daemon, which are zero if it was never relayed.
func (b *benchmark) relayCounters(ctx context.Context, topic string) (*walbridgev1.RelayTopic, error) {
	status, err := b.bed.Zones[0].Daemon.Client().GetStatus(ctx, &walbridgev1.GetStatusRequest{Topics: true})
	if err != nil {
		return nil, fmt.Errorf("status of the leader's daemon: %w", err)
	}
	id := b.topicIDs[topic]
	for _, t := range status.GetRelay().GetTopics() {
		if t.GetTopicId() == base64.RawURLEncoding.EncodeToString(id[:]) {
			return t, nil
		}
	}
	return &walbridgev1.RelayTopic{}, nil
}
