// Package disruption applies faults and administrative operations to a testbed under a relayed acks=all load, the
// [Probe]. The relay suite checks that they lose no record, and `make bench ONLY=stall` measures the probe's latency.
package disruption

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/internal/sleep"
)

// A Disruption is a named event that can stall the probe.
type Disruption struct {
	Name string
	// Apply causes the event. It returns a nil Repair if the event is over when it returns.
	Apply func(context.Context, *Probe) (Repair, error)
}

// DaemonsAndBuckets returns the disruptions of the relay's own components. Replication must continue during each of
// them, without an ISR shrink.
func DaemonsAndBuckets() []Disruption {
	return []Disruption{
		RelayToggled,
		{"follower_daemon_stopped", inject(FollowerZone, StopDaemon)},
		{"leader_daemon_stopped", inject(LeaderZone, StopDaemon)},
		{"daemon_rolling_restart", restartDaemons},
		{"follower_daemon_killed", inject(FollowerZone, KillDaemon)},
		{"leader_daemon_killed", inject(LeaderZone, KillDaemon)},
		{"follower_daemon_hung", inject(FollowerZone, PauseDaemon)},
		{"leader_daemon_hung", inject(LeaderZone, PauseDaemon)},
		{"idle_leader_daemon_hung", pauseIdleDaemon},
		{"bucket_reads_fail", inject(LeaderZone, FailAllBuckets(s3test.GetObject, s3test.Internal))},
		{"bucket_reads_hang", inject(LeaderZone, FailAllBuckets(s3test.GetObject, s3test.Hang))},
		{"bucket_reads_corrupt", inject(LeaderZone, FailAllBuckets(s3test.GetObject, s3test.Flipped))},
		{"bucket_writes_hang", inject(LeaderZone, FailAllBuckets(s3test.PutObject, s3test.Hang))},
	}
}

var (
	// RelayToggled disables the relay and enables it again.
	RelayToggled = Disruption{"relay_toggled", toggleRelay}
	// LeaderElections moves the leadership of the probe's partitions to each broker in turn, ending with broker 1.
	LeaderElections = Disruption{"leader_elections", electLeaders}
	// MaxSizeBatches fills batches on other topics up to max.message.bytes, at about its default and at 20 MiB. It
	// fails unless they are replicated intact.
	MaxSizeBatches = Disruption{"max_size_batches", produceMaxSizeBatches}
)

func inject(zone int, fault Fault) func(context.Context, *Probe) (Repair, error) {
	return func(ctx context.Context, p *Probe) (Repair, error) {
		return fault(ctx, p.bed, p.bed.Zones[zone])
	}
}

func toggleRelay(ctx context.Context, p *Probe) (Repair, error) {
	if err := p.bed.Relay(ctx, false); err != nil {
		return nil, err
	}
	return nil, p.bed.Relay(ctx, true)
}

func restartDaemons(ctx context.Context, p *Probe) (Repair, error) {
	for _, z := range p.bed.Zones {
		if err := z.Daemon.Stop(ctx); err != nil {
			return nil, err
		}
		if err := z.Daemon.Start(ctx); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// pauseIdleDaemon pauses the leader's daemon after the daemons have switched to the idle heartbeat interval.
func pauseIdleDaemon(ctx context.Context, p *Probe) (Repair, error) {
	resumeProbe := p.Pause()
	defer resumeProbe()
	if err := sleep.For(ctx, 4*time.Second); err != nil {
		return nil, err
	}
	return PauseDaemon(ctx, p.bed, p.bed.Zones[LeaderZone])
}

func electLeaders(ctx context.Context, p *Probe) (Repair, error) {
	for _, replicas := range [][]int32{{2, 3, 1}, {3, 1, 2}, {1, 2, 3}} {
		if err := p.bed.Reassign(ctx, p.Topic, replicas...); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

func produceMaxSizeBatches(ctx context.Context, p *Probe) (Repair, error) {
	if err := produceFullBatches(ctx, p.bed, 1<<20, 30); err != nil {
		return nil, err
	}
	return nil, produceFullBatches(ctx, p.bed, 20<<20, 4)
}

// produceFullBatches sends batches of maxBytes to a temporary topic, and verifies them. Every broker leads a partition,
// to cover each Kafka version of a mixed cluster.
func produceFullBatches(ctx context.Context, bed *testbed.Testbed, maxBytes, batches int) error {
	const batchOverhead = 100
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	topic := fmt.Sprint("limit-", maxBytes)
	configs := map[string]string{"max.message.bytes": strconv.Itoa(maxBytes)}
	if err := bed.CreateTopic(ctx, topic, len(bed.Zones), configs); err != nil {
		return err
	}
	producer, err := load.StartSteady(load.SteadyConfig{
		Topic: topic, Partitions: len(bed.Zones), Bytes: maxBytes - batchOverhead,
		Client: append(bed.Client(), kgo.ProducerBatchMaxBytes(int32(maxBytes)), kgo.FetchMaxBytes(64<<20)),
	})
	if err != nil {
		return err
	}
	defer producer.Close()
	if err := producer.Send(ctx, batches); err != nil {
		return fmt.Errorf("produce to %s: %w", topic, err)
	}
	if _, err := bed.CompareReplicas(ctx, topic); err != nil {
		return err
	}
	if err := producer.Verify(ctx); err != nil {
		return err
	}
	_, err = bed.Admin().DeleteTopic(ctx, topic)
	return err
}
