package disruption

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// The probe's load. It has one producer per partition, so that it observes a stall of any fetcher.
const (
	ProbePartitions  = 12
	ProbeRate        = 400 // records per second
	ProbeRecordBytes = 2000
)

// LeaderZone and FollowerZone are the indexes in [testbed.Testbed.Zones] of the probe's leader and of one follower.
const (
	LeaderZone   = 0
	FollowerZone = 1
)

// MeshTopic has leaders on all brokers, so that every broker fetches from every other one.
const MeshTopic = "mesh"

// CreateMeshTopic creates [MeshTopic], with a partition for each of up to eight fetchers per leader.
func CreateMeshTopic(ctx context.Context, bed *testbed.Testbed) error {
	return bed.CreateTopic(ctx, MeshTopic, 8*len(bed.Zones), nil)
}

// timeout exceeds the agent's longest relay cooldown.
const timeout = 2 * time.Minute

// Probe is a verifying acks=all load on a topic that broker 1 leads.
type Probe struct {
	*load.Steady
	Topic string

	bed *testbed.Testbed
}

// StartProbe creates the topic, and returns once its load is replicated through a bucket. The cluster must have three
// brokers and [MeshTopic], and must relay all topics. The caller must call Close.
func StartProbe(ctx context.Context, bed *testbed.Testbed, topic string) (*Probe, error) {
	if err := bed.CreateTopicLedBy(ctx, topic, ProbePartitions, 1); err != nil {
		return nil, err
	}
	steady, err := load.StartSteady(load.SteadyConfig{
		Client: bed.Client(), Topic: topic, Partitions: ProbePartitions, Producers: ProbePartitions,
		Rate: ProbeRate, Bytes: ProbeRecordBytes,
	})
	if err != nil {
		return nil, err
	}
	p := &Probe{Steady: steady, Topic: topic, bed: bed}
	err = p.AwaitBucketTraffic(ctx)
	if err == nil {
		// A follower that fetches a new partition before the leader has created it backs off for a second.
		err = p.AwaitProgress(ctx, ProbePartitions)
	}
	if err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

// AwaitBucketTraffic waits until all fetchers are relayed and the probe is replicated through a bucket.
func (p *Probe) AwaitBucketTraffic(ctx context.Context) error {
	if err := p.bed.AwaitRelayed(ctx); err != nil {
		return err
	}
	leader := p.bed.Zones[LeaderZone]
	before, err := leader.StoredBytes(ctx, p.Topic)
	if err != nil {
		return err
	}
	return await.Until(ctx, timeout, "followers read from a bucket", func(ctx context.Context) error {
		stored, storedErr := leader.StoredBytes(ctx, p.Topic)
		if storedErr == nil && stored-before >= 20*ProbeRecordBytes {
			return nil
		}
		status, statusErr := leader.Status(ctx)
		return errors.Join(storedErr, statusErr, fmt.Errorf("status: %v", status.GetRelay()))
	})
}

// AwaitRecovery waits until the probe's topic and [MeshTopic] have full ISRs, and the probe is relayed again.
func (p *Probe) AwaitRecovery(ctx context.Context) error {
	if err := p.AwaitFullISR(ctx); err != nil {
		return err
	}
	return p.AwaitBucketTraffic(ctx)
}

// AwaitFullISR waits until the probe's topic and [MeshTopic] have full ISRs and their preferred leaders.
func (p *Probe) AwaitFullISR(ctx context.Context) error {
	if err := p.bed.AwaitInSync(ctx, p.Topic); err != nil {
		return err
	}
	return p.bed.AwaitInSync(ctx, MeshTopic)
}
