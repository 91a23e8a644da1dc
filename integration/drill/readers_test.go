//go:build integration

package drill_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/oracle"
)

// addReaders gives the topic up to three readers of the kinds that its Kafka has.
func (l *life) addReaders() {
	kinds := []oracle.ReaderKind{oracle.ClassicGroup, oracle.Job}
	if !kafka.IsBefore(l.plan.kafka, "4.0") {
		kinds = append(kinds, oracle.ConsumerGroup)
	}
	if !kafka.IsBefore(l.plan.kafka, "4.2") {
		kinds = append(kinds, oracle.ShareGroup)
	}
	for i := range l.random.IntN(4) {
		name := fmt.Sprintf("reader %d.%d of %s", len(l.past), i, l.topic.Name)
		l.topic.Readers = append(l.topic.Readers, oracle.Reader{Name: name, Kind: pick(l.random, kinds...)})
	}
}

// consume moves each reader to random offsets. Some are reset to earlier ones.
func (l *life) consume(ctx context.Context) error {
	for i := range l.topic.Readers {
		reader := &l.topic.Readers[i]
		offsets := map[int32]int64{}
		if len(reader.Commits) > 0 {
			offsets = maps.Clone(reader.Commits[len(reader.Commits)-1].Offsets)
		}
		isReset := chance(l.random, 15)
		for id, p := range l.topic.Partitions {
			offset, hasOffset := offsets[int32(id)]
			mayBegin := id == 0 || chance(l.random, 40)
			if isReset {
				offset = 0
			}
			if hasOffset || mayBegin {
				offsets[int32(id)] = offset + l.random.Int64N(p.End()-offset+1)
			}
		}
		if err := l.commit(ctx, *reader, offsets); err != nil {
			return fmt.Errorf("%s: %w", reader.Name, err)
		}
		reader.Commits = append(reader.Commits, oracle.Commit{Time: time.Now(), Offsets: offsets})
		l.logf("%s, a %s, commits %.120s", reader.Name, reader.Kind, fmt.Sprint(offsets))
	}
	return nil
}

func (l *life) commit(ctx context.Context, reader oracle.Reader, offsets map[int32]int64) error {
	switch reader.Kind {
	case oracle.ClassicGroup:
		return l.commitAsMember(ctx, reader.Name, offsets)
	case oracle.ConsumerGroup:
		return l.commitAsMember(ctx, reader.Name, offsets, kgo.ServerSideBalancer())
	case oracle.ShareGroup:
		return await.Until(ctx, patience, "the share group has its offsets", func(ctx context.Context) error {
			altered, err := l.site.Admin().AlterShareGroupOffsets(ctx, reader.Name, l.asOffsets(offsets))
			return errors.Join(err, altered.Error())
		})
	}
	return nil // A job keeps its checkpoint to itself.
}

func (l *life) asOffsets(offsets map[int32]int64) kadm.Offsets {
	converted := kadm.Offsets{}
	for partition, offset := range offsets {
		converted.AddOffset(l.topic.Name, partition, offset, -1)
	}
	return converted
}

// commitAsMember joins a group, commits offsets with the leader epochs of the preceding records, and leaves.
func (l *life) commitAsMember(ctx context.Context, group string, offsets map[int32]int64, opts ...kgo.Opt) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	assigned := make(chan struct{})
	signal := sync.OnceFunc(func() { close(assigned) })
	member := l.site.newClient(l.t, append(opts, kgo.ConsumerGroup(group), kgo.ConsumeTopics(l.topic.Name), kgo.DisableAutoCommit(),
		kgo.FetchMaxWait(100*time.Millisecond),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { signal() }))...)
	defer member.Close()
	select {
	case <-assigned:
	case <-ctx.Done():
		return errors.New("the member got no assignment")
	}

	commits := map[int32]kgo.EpochOffset{}
	for partition, offset := range offsets {
		commits[partition] = kgo.EpochOffset{Epoch: -1, Offset: offset}
		for _, record := range l.topic.Partitions[partition].Records {
			if record.Offset == offset-1 && record.IsInLog {
				commits[partition] = kgo.EpochOffset{Epoch: record.LeaderEpoch, Offset: offset}
			}
		}
	}
	return await.Until(ctx, patience, "the offsets are committed", func(ctx context.Context) (commitErr error) {
		member.CommitOffsetsSync(ctx, map[string]map[int32]kgo.EpochOffset{l.topic.Name: commits},
			func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, response *kmsg.OffsetCommitResponse, err error) {
				if commitErr = err; err != nil {
					return
				}
				for _, topic := range response.Topics {
					for _, partition := range topic.Partitions {
						commitErr = cmp.Or(commitErr, kerr.ErrorForCode(partition.ErrorCode))
					}
				}
			})
		return commitErr
	})
}

// abandonGroups lets many groups commit once, as pods do that each invent a name.
func (l *life) abandonGroups(ctx context.Context) error {
	const groups, nameLength = 1400, 2000
	offsets := map[int32]int64{}
	for id, p := range l.topic.Partitions {
		offsets[int32(id)] = p.End()
	}
	var commits errgroup.Group
	commits.SetLimit(16)
	for i := range groups {
		commits.Go(func() error {
			name := fmt.Sprint(i, " of ", l.topic.Name, strings.Repeat(".", nameLength))
			return l.site.Admin().CommitAllOffsets(ctx, name, l.asOffsets(offsets))
		})
	}
	l.logf("%d groups commit once", groups)
	return commits.Wait()
}

// readOffsets adds the offsets that a topic's readers have in a recovered topic to its view.
func (s *site) readOffsets(ctx context.Context, t *oracle.Topic, view *oracle.View) error {
	view.Offsets = map[string]map[int32]int64{}
	readers := slices.DeleteFunc(slices.Clone(t.Readers), func(r oracle.Reader) bool { return r.Kind == oracle.Job })
	return await.Until(ctx, patience, "the groups' offsets are read", func(ctx context.Context) error {
		for _, reader := range readers {
			offsets, err := s.offsetsOf(ctx, reader, t.Name)
			if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
				return err
			}
			maps.DeleteFunc(offsets, func(_ int32, offset int64) bool { return offset < 0 })
			view.Offsets[reader.Name] = offsets
		}
		return nil
	})
}

func (s *site) offsetsOf(ctx context.Context, reader oracle.Reader, topic string) (map[int32]int64, error) {
	offsets := map[int32]int64{}
	if reader.Kind == oracle.ShareGroup {
		described, err := s.Admin().DescribeShareGroupOffsets(ctx, reader.Name)
		for partition, offset := range described[reader.Name].Offsets[topic] {
			offsets[partition] = offset.StartOffset
		}
		return offsets, errors.Join(err, described.Error())
	}
	fetched, err := s.Admin().FetchOffsets(ctx, reader.Name)
	for partition, offset := range fetched[topic] {
		offsets[partition] = offset.At
	}
	return offsets, errors.Join(err, fetched.Error())
}
