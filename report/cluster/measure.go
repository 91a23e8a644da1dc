package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// sampleInterval is the time between two samples of the logs. It is short, so that a log grows by less than one segment
	// between two samples. If Kafka deletes a segment, the log is then smaller than before, and [LogMeter] notices the deletion.
	sampleInterval = 10 * time.Second
	// requestTimeout limits [Describe]. In each sample, it limits the request for the metadata, and separately the requests to
	// each broker.
	requestTimeout = 30 * time.Second
	// optionalTimeout limits a request whose result the report can do without.
	optionalTimeout = 5 * time.Second
)

// Measure samples the cluster for the given duration, and returns the growth of its logs. After each successful sample, it
// calls onSample with the activity since the previous sample, on the caller's goroutine.
//
// It fails if the first sample fails, and it skips any later sample that fails. If the last sample fails, it returns both the
// load so far and the error. If ctx is canceled, it returns the load so far without an error, provided that it has two samples.
// With fewer than two samples, the load's duration is zero.
func Measure(ctx context.Context, client *kgo.Client, duration time.Duration, onSample func(Activity)) (Load, error) {
	sampler := NewSampler(client)
	takeNext := func() error {
		activity, err := sampler.Sample(ctx)
		if err == nil {
			onSample(activity)
		}
		return err
	}
	err := takeNext()
	if err != nil {
		return Load{}, err
	}

	end := time.Now().Add(duration)
	var lastSampleErr error
	for time.Now().Before(end) {
		wait := min(sampleInterval, time.Until(end))
		select {
		case <-time.After(wait):
			lastSampleErr = takeNext()
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			load := sampler.Load()
			if load.Duration > 0 {
				return load, nil
			}
			return Load{}, fmt.Errorf("stopped before the second sample, which is due after %v: %w",
				min(sampleInterval, duration), ctx.Err())
		}
	}
	return sampler.Load(), lastSampleErr
}

// Activity is what has happened in a cluster between two samples.
type Activity struct {
	// Seconds is the time between the samples. It is zero for the first sample.
	Seconds float64
	// Partitions has the partitions whose leaders have responded, in no particular order. If a partition was missing from earlier
	// samples, its element covers their intervals too.
	Partitions []PartitionActivity
	// Unconfirmed has, by group id, the bytes that a group may have read in addition to the partitions' Reads. That applies to a
	// group without assignments, and to members that have never committed on their topic.
	Unconfirmed map[string]float64
}

// PartitionActivity is what has happened in one partition between two samples.
type PartitionActivity struct {
	Flow
	// Records is the number of offsets that Flow.Bytes has.
	Records  float64
	CatchUps []CatchUp
	Reads    []Read
}

// CatchUp is the backlog that a replica outside of the ISR has copied, in addition to the records that were appended meanwhile.
type CatchUp struct {
	// Leader and Follower are broker ids.
	Leader, Follower int32
	Bytes            float64
}

// Sampler samples the logs and the groups of a cluster. It is not safe for concurrent use.
type Sampler struct {
	client *kgo.Client
	// latest is nil before the first successful sample.
	latest *sample
	meter  LogMeter
	gaps   gapTracker
}

// NewSampler returns a sampler that has no sample yet.
func NewSampler(client *kgo.Client) *Sampler { return &Sampler{client: client} }

// Sample returns the activity since the previous successful sample. It fails only if it cannot sample any log.
func (s *Sampler) Sample(ctx context.Context) (Activity, error) {
	taken, err := takeSample(ctx, s.client)
	if err != nil {
		return Activity{}, err
	}
	partitions := s.meter.Add(taken.at, taken.logs)
	counter := newReadCounter(s.meter.logs, partitions)
	sampleGroups(ctx, s.client, taken, counter)
	if ctx.Err() == nil { // Requests that the caller has canceled are no gap.
		s.gaps.addGroups(counter.coverage)
	}
	s.gaps.add(taken)

	activity := Activity{Partitions: slices.Collect(maps.Values(partitions)), Unconfirmed: counter.unconfirmed}
	if s.latest != nil {
		activity.Seconds = taken.at.Sub(s.latest.at).Seconds()
	}
	s.latest = taken
	return activity, nil
}

// Load returns the sum of the samples so far.
func (s *Sampler) Load() Load { return s.gaps.withGaps(s.meter.Load()) }

// HasFailed reports whether a broker's logs or its list of groups are missing from the latest successful sample. There must be
// such a sample.
func (s *Sampler) HasFailed(broker int32) bool {
	return s.latest.failures[broker] != nil || s.gaps.lastGroups.failedBrokers[broker] != nil
}

// Gaps returns a sentence about each kind of topics and groups that the latest successful sample lacks. There must be such a sample.
func (s *Sampler) Gaps() []string {
	gaps := s.gaps.lastGroups.gaps()
	hidden := s.gaps.withGaps(Load{}).Hidden
	if len(hidden) > 0 {
		gaps = append(gaps, hiddenTopicsGap(hidden))
	}
	return gaps
}

// ForgetDeleted drops the partitions that the latest sample does not have, which limits the memory of a sampler that runs
// indefinitely. [Sampler.Load] is incomplete afterwards.
func (s *Sampler) ForgetDeleted() {
	isDeleted := func(id PartitionID) bool {
		_, exists := s.latest.partitions[id]
		return !exists
	}
	maps.DeleteFunc(s.meter.logs, func(id PartitionID, _ *logGrowth) bool { return isDeleted(id) })
	maps.DeleteFunc(s.gaps.partitions, func(id PartitionID, _ *partitionHistory) bool { return isDeleted(id) })
	maps.DeleteFunc(s.gaps.hiddenSamples, func(topic string, _ int) bool { return !s.latest.hiddenTopics[topic] })
}
