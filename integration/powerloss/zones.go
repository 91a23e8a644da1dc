package powerloss

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/kafka"
)

// withoutQuorum takes two of three zones: producers with acks=all wait, and others do not. Those who come when too much waits
// are told to try again. All of it ends when the zones are back.
func (r *rig) withoutQuorum(ctx context.Context) error {
	const topic = "waiting"
	if err := r.create(ctx, topic); err != nil {
		return err
	}
	all, err := kafka.NewClient(r.cluster.Addresses(), kgo.UnknownTopicRetries(-1))
	if err != nil {
		return err
	}
	defer all.Close()
	one, err := kafka.NewClient(r.cluster.Addresses(), kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	defer one.Close()
	once, err := kafka.NewClient(r.cluster.Addresses(), kgo.DisableIdempotentWrite(), kgo.RecordRetries(0),
		kgo.ProduceRequestTimeout(time.Second))
	if err != nil {
		return err
	}
	defer once.Close()
	record := func(bytes int) *kgo.Record { return &kgo.Record{Topic: topic, Value: make([]byte, bytes)} }
	if err := all.ProduceSync(ctx, record(10)).FirstErr(); err != nil {
		return err
	}
	for _, zone := range r.zones[1:] {
		zone.Inject(s3test.Fault{Kind: s3test.Reset, Times: -1})
		defer zone.Heal()
	}
	acked := make(chan error, 1)
	all.Produce(ctx, record(10), func(_ *kgo.Record, err error) { acked <- err })
	// Uncompressed, this is more than may wait.
	for range maxBacklog/500_000 + 1 {
		if err := one.ProduceSync(ctx, record(500_000)).FirstErr(); err != nil {
			return fmt.Errorf("acks=1 without a quorum: %w", err)
		}
	}
	err = await.Until(ctx, timeout, "producers are told to try again", func(ctx context.Context) error {
		if err := once.ProduceSync(ctx, record(10)).FirstErr(); !errors.Is(err, kerr.NotEnoughReplicas) {
			return fmt.Errorf("the answer is: %w", err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	select {
	case err := <-acked:
		return fmt.Errorf("a record was acknowledged without a quorum: %w", err)
	default:
	}
	for _, zone := range r.zones {
		zone.Heal()
	}
	select {
	case err = <-acked:
	case <-time.After(timeout):
		err = errors.New("it took too long")
	}
	if err == nil {
		err = all.ProduceSync(ctx, record(10)).FirstErr()
	}
	if err != nil {
		return fmt.Errorf("acks=all after the zones are back: %w", err)
	}
	return nil
}
