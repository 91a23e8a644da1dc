package savings

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// minSampled is the fraction of a partition's lifetime in the measurement that its samples must span. It tolerates a
// leader election during the first or last sample of a long measurement.
const minSampled = 0.95

var errLogDirsDenied = errors.New("cannot read log sizes: the user needs the permission to Describe the cluster")

// sample is the state of the cluster's logs at one time.
type sample struct {
	at time.Time
	// leaders has all partitions in the metadata, and logs has those whose leader responded.
	leaders map[Partition]int32
	logs    map[Partition]Log
	// failures has the error of each broker that failed a request.
	failures map[int32]error
	// hidden has the topics with logs that are not in the metadata.
	hidden map[string]bool
}

// takeSample returns an error if no log could be sampled, or if ctx is done.
func takeSample(ctx context.Context, client *kadm.Client) (sample, error) {
	metadataCtx, cancelMetadata := context.WithTimeout(ctx, timeout)
	defer cancelMetadata()
	m, err := client.Metadata(metadataCtx)
	if err != nil {
		return sample{}, fmt.Errorf("fetch metadata: %w", err)
	}
	if len(m.Topics) == 0 {
		return sample{}, errors.New("no topic is visible: either the cluster has none, or the user lacks the " +
			"permission to Describe topics. It needs Describe on the cluster, and Describe and DescribeConfigs on " +
			"all topics")
	}

	// The requests run concurrently, so that an unreachable broker does not delay the responses of the others.
	s := sample{
		at: time.Now(), leaders: map[Partition]int32{}, logs: map[Partition]Log{}, failures: map[int32]error{},
		hidden: map[string]bool{},
	}
	requestCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var ends kadm.ListedOffsets
	var endsErr error
	var wg sync.WaitGroup
	// Without names, internal topics are left out.
	wg.Go(func() { ends, endsErr = client.ListEndOffsets(requestCtx, m.Topics.Names()...) })
	dirs, dirsErr := client.DescribeAllLogDirs(requestCtx, nil)
	wg.Wait()
	if ctx.Err() != nil {
		return sample{}, ctx.Err()
	}

	for _, requestErr := range []error{endsErr, dirsErr} {
		if shards, ok := errors.AsType[*kadm.ShardErrors](requestErr); ok {
			for _, shard := range shards.Errs {
				s.failures[shard.Broker.NodeID] = shard.Err
			}
		}
	}
	dirs.Each(func(dir kadm.DescribedLogDir) {
		for topic := range dir.Topics {
			if _, ok := m.Topics[topic]; !ok && topic != "__cluster_metadata" { // The KRaft log is not a topic.
				s.hidden[topic] = true
			}
		}
	})
	m.Topics.EachPartition(func(p kadm.PartitionDetail) {
		id := Partition{p.Topic, p.Partition}
		s.leaders[id] = p.Leader
		end, ok := ends.Lookup(p.Topic, p.Partition)
		if size, found := logSize(dirs[p.Leader], p); found && ok && end.Err == nil {
			s.logs[id] = Log{Leader: p.Leader, Replicas: p.Replicas, End: end.Offset, Size: size}
		}
	})
	switch requestErr := cmp.Or(dirsErr, endsErr); {
	case len(s.logs) > 0:
		return s, nil
	case requestErr == nil, errors.Is(dirsErr, kerr.ClusterAuthorizationFailed):
		return sample{}, errLogDirsDenied // Before version 3, the response is empty instead of an error.
	default:
		return sample{}, fmt.Errorf("read log sizes and offsets: %w", requestErr)
	}
}

// logSize returns a log's size in bytes, ignoring the future replica of a move between log directories.
func logSize(dirs kadm.DescribedLogDirs, p kadm.PartitionDetail) (int64, bool) {
	for _, dir := range dirs {
		if log, ok := dir.Topics.Lookup(p.Topic, p.Partition); ok && !log.IsFuture {
			return log.Size, true
		}
	}
	return 0, false
}

// span is the time from the first to the last observation.
type span struct{ first, last time.Time }

func (s *span) extend(to time.Time) { s.first, s.last = cmp.Or(s.first, to), to }
func (s *span) seconds() float64    { return s.last.Sub(s.first).Seconds() }

// gapTracker finds the data that is missing from a series of samples. Missing samples between two good ones are no gap,
// because [Meter] uses differences.
type gapTracker struct {
	partitions map[Partition]*history
	// hidden counts the samples in which a topic was hidden.
	hidden map[string]int
}

type history struct {
	listed, sampled span
	// leader and err describe the last failed request.
	leader int32
	err    error
}

func (g *gapTracker) add(s sample) {
	if g.partitions == nil {
		g.partitions, g.hidden = map[Partition]*history{}, map[string]int{}
	}
	for topic := range s.hidden {
		g.hidden[topic]++
	}
	for p, leader := range s.leaders {
		if g.partitions[p] == nil {
			g.partitions[p] = &history{}
		}
		h := g.partitions[p]
		h.listed.extend(s.at)
		if _, ok := s.logs[p]; ok {
			h.sampled.extend(s.at)
		} else if err := s.failures[leader]; err != nil {
			h.leader, h.err = leader, err
		}
	}
}

// annotate returns the load with its gaps.
func (g *gapTracker) annotate(l Load) Load {
	// The metadata lags behind the creation and deletion of logs, so one sample does not prove that a topic is hidden.
	hidden := maps.Clone(g.hidden)
	maps.DeleteFunc(hidden, func(_ string, samples int) bool { return samples < 2 })
	l.FailedBrokers = map[int32]error{}
	for p, h := range g.partitions {
		delete(hidden, p.Topic)
		if h.sampled.seconds() >= minSampled*h.listed.seconds() {
			continue
		}
		l.Incomplete = append(l.Incomplete, p.Topic)
		if h.err != nil {
			l.FailedBrokers[h.leader] = h.err
		}
	}
	l.Incomplete, l.Hidden = sortedSet(l.Incomplete), slices.Sorted(maps.Keys(hidden))
	return l
}
