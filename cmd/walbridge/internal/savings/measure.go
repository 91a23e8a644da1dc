package savings

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/model"
)

const (
	// interval is the sampling interval. It is short enough that a segment deletion outweighs the appends.
	interval = 10 * time.Second
	// timeout applies to the metadata of a sample, and again to the requests to each broker.
	timeout = 30 * time.Second
)

// Describe returns the cluster's brokers and topic routing.
func Describe(ctx context.Context, client *kgo.Client) (model.Cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	m, err := kadm.NewClient(client).Metadata(ctx)
	if err != nil {
		return model.Cluster{}, err
	}
	c := model.Cluster{ID: m.Cluster, Brokers: map[int32]model.Broker{}}
	for _, b := range m.Brokers {
		broker := model.Broker{Host: b.Host}
		if b.Rack != nil {
			broker.Zone = *b.Rack
		}
		c.Brokers[b.NodeID] = broker
	}
	m.Topics.EachPartition(func(p kadm.PartitionDetail) {
		c.Offline = append(c.Offline, c.UnknownBrokers(p.Replicas)...)
	})
	c.Offline = sortedSet(c.Offline)
	err = describeRouting(ctx, client, &c, m.Topics)
	c.Quotas = describeQuotas(ctx, client)
	return c, err
}

// Measure samples the cluster's logs for d or until ctx is canceled, and calls report after each sample. If the last
// sample fails, it returns the load so far with the error. The load's duration is zero without two samples.
func Measure(ctx context.Context, client *kgo.Client, d time.Duration, report func(Load)) (Load, error) {
	var m Meter
	var gaps gapTracker
	load := func() Load { return gaps.annotate(m.Load()) }
	sample := func() error {
		s, err := takeSample(ctx, client)
		if err == nil {
			m.Add(s.at, s.logs)
			gaps.add(s)
			report(load())
		}
		return err
	}
	if err := sample(); err != nil {
		return Load{}, err
	}
	var err error
	for end := time.Now().Add(d); time.Now().Before(end); {
		select {
		case <-time.After(min(interval, time.Until(end))):
			err = sample()
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			if l := load(); l.Duration > 0 {
				return l, nil
			}
			return Load{}, fmt.Errorf("stopped before the second sample, which is due after %v: %w", min(interval, d), ctx.Err())
		}
	}
	return load(), err
}
