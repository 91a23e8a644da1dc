//go:build integration

package drill_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/oracle"
)

// life is a topic with its applications, through deletions and recoveries. Only one goroutine uses it at a time.
type life struct {
	*drill
	site   *site
	random *rand.Rand
	// topic is the ledger of the newest topic ID. It may be deleted. past has the earlier ones.
	topic *oracle.Topic
	past  []*oracle.Topic

	isTransactional, isSynchronous, isTiered, isLogAppendTime bool
	// isSegmented gives a table many segments that the cleaner leaves alone. They stand in for a large table.
	isSegmented bool
	// age is by how much the records' timestamps precede their writes.
	age time.Duration
	// configs has all overrides so far. A later topic with the name gets them too, because a broker that restarts may apply them anyway.
	configs map[string]string

	producer *kgo.Client
	// uncommitted has the IDs of the open transaction's records.
	uncommitted map[string]bool
	// wasRecovered reports whether an earlier topic ID has had some of the records too.
	wasRecovered bool
	// mustBeErased has the IDs of the records that no bucket may have after the erasure.
	mustBeErased map[string]bool
	// hasLastingGap is set once the drill has reported that the backup does not become complete.
	hasLastingGap bool
}

// eagerCleaning makes the cleaner work on a table within seconds.
var eagerCleaning = map[string]string{"segment.ms": "1", "min.cleanable.dirty.ratio": "0.0", "min.compaction.lag.ms": "3000"}

// newLife draws the traits of a topic.
func (d *drill) newLife(s *site, index int) *life {
	random := newRandom(d.plan.seed, uint64(index)+1)
	l := &life{drill: d, site: s, random: random, configs: map[string]string{}, uncommitted: map[string]bool{}}
	isTable := chance(random, 40)
	l.isTiered = chance(random, 20) && !isTable
	l.isSynchronous = chance(random, 25)
	l.isTransactional = chance(random, 30) && !l.isSynchronous
	l.isLogAppendTime = chance(random, 15)
	l.isSegmented = chance(random, 25) && isTable && !l.isTransactional
	if chance(random, 35) && !l.isTiered {
		l.age = 72 * time.Hour
	}

	if isTable {
		maps.Copy(l.configs, eagerCleaning)
		l.configs["cleanup.policy"] = pick(random, "compact", "compact", "compact,delete")
	}
	if l.isSegmented {
		l.configs["min.compaction.lag.ms"] = "2592000000"
	}
	if l.isTiered {
		maps.Copy(l.configs, map[string]string{"remote.storage.enable": "true", "segment.ms": "1", "local.retention.ms": "5000"})
	}
	if l.isLogAppendTime {
		l.configs["message.timestamp.type"] = "LogAppendTime"
	}
	if chance(random, 25) {
		key, value, _ := strings.Cut(pick(random, "compression.type=zstd", "retention.ms=-1", "max.message.bytes=3000000"), "=")
		l.configs[key] = value
	}
	return l
}

// logf adds a line to the history of the current topic.
func (l *life) logf(format string, args ...any) {
	l.topic.History = append(l.topic.History, stamp(format, args...))
}

// ledgers returns the ledgers of all topic IDs, oldest first.
func (l *life) ledgers() []*oracle.Topic { return append(slices.Clone(l.past), l.topic) }

func (l *life) isTable() bool { return oracle.IsCompacted(l.topic.Settings()) }

// create creates a topic with partitions on random replicas, and gives it readers.
func (l *life) create(ctx context.Context, name string, partitions int) error {
	factor := 1 + l.random.IntN(len(l.site.Zones))
	var replicas [][]int32
	for range partitions {
		replicas = append(replicas, l.randomReplicas(factor))
	}
	if err := l.site.CreateTopicOn(ctx, name, l.configs, replicas...); err != nil {
		return err
	}
	if err := l.adopt(ctx, name); err != nil {
		return err
	}
	l.logf("created with %d partitions, RF=%d and %v; transactional: %t, age of the records: %v",
		partitions, factor, l.configs, l.isTransactional, l.age)
	l.addReaders()
	return nil
}

func (l *life) randomReplicas(factor int) (replicas []int32) {
	for _, i := range l.random.Perm(len(l.site.Zones))[:factor] {
		replicas = append(replicas, int32(l.site.Zones[i].Broker.ID))
	}
	return replicas
}

// adopt starts a new ledger from the records of a topic, and a new producer.
func (l *life) adopt(ctx context.Context, name string) error {
	view, err := l.site.view(ctx, name, nil)
	if err != nil {
		return err
	}
	if l.topic != nil {
		l.past = append(l.past, l.topic)
	}
	l.topic = oracle.Adopt(name, view)
	var opts []kgo.Opt
	if l.isTransactional {
		opts = append(opts, kgo.TransactionalID(view.ID), kgo.TransactionTimeout(15*time.Minute))
	}
	l.producer = l.site.newClient(l.t, opts...)
	return nil
}

// observe updates the ledger from a consumer's view, as soon as that meets a condition, which may be nil.
func (l *life) observe(ctx context.Context, condition func(*oracle.View) error) error {
	view, err := l.site.view(ctx, l.topic.Name, condition)
	if err == nil {
		l.topic.Observe(view)
	}
	return err
}

// newRecord returns a record with a new ID.
func (l *life) newRecord(partition int, key string, isTombstone bool) *kgo.Record {
	id := fmt.Sprintf("<r%d>", l.records.Add(1))
	record := &kgo.Record{
		Topic: l.topic.Name, Partition: int32(partition), Key: []byte(key), Timestamp: time.Now().Add(-l.age),
		Headers: []kgo.RecordHeader{{Key: "id", Value: []byte(id)}},
	}
	if !isTombstone {
		record.Value = []byte("value of " + id)
	}
	return record
}

// randomRecords returns updates and deletions of a few keys. Each partition has its own keys, and its own number of records.
func (l *life) randomRecords() (records []*kgo.Record) {
	for partition := range l.topic.Partitions {
		for range l.random.IntN(12) {
			records = append(records, l.newRecord(partition, fmt.Sprintf("p%d-k%d", partition, l.random.IntN(8)), chance(l.random, 20)))
		}
	}
	return records
}

// write produces the records of a round. It may leave a transaction open.
func (l *life) write(ctx context.Context) error {
	for range 1 + l.random.IntN(2) {
		if err := l.endTransaction(ctx); err != nil {
			return err
		}
		records := l.randomRecords()
		err := l.produce(ctx, records...)
		if rejection, isRejected := errors.AsType[*kerr.Error](err); isRejected && l.wasRecovered {
			return l.giveUp(ctx, rejection)
		}
		if err != nil {
			return err
		}
		l.logf("%d records are written", len(records))
	}
	if chance(l.random, 30) {
		return nil
	}
	return l.endTransaction(ctx)
}

// giveUp deletes a recovered topic that its producer cannot use. Its ledger goes too, because some records may have been written.
func (l *life) giveUp(ctx context.Context, rejection error) error {
	l.report("after its recovery", l.topic, oracle.Violationf(oracle.ExitCodeIsTrue, "it rejects its producer: %v", rejection))
	err := l.deleteTopic(ctx)
	l.topic, l.past = l.past[len(l.past)-1], l.past[:len(l.past)-1]
	clear(l.uncommitted)
	return err
}

// writeSegments gives the first partition a segment for each record.
func (l *life) writeSegments(ctx context.Context) error {
	const segments = 30
	for i := range segments {
		time.Sleep(3 * time.Millisecond) // segment.ms compares timestamps.
		if err := l.produce(ctx, l.newRecord(0, fmt.Sprint("p0-k", i), false)); err != nil {
			return err
		}
	}
	l.logf("partition 0 gets %d segments", segments)
	return nil
}

// produce writes records, and enters them into the ledger. A transactional producer leaves its transaction open.
func (l *life) produce(ctx context.Context, records ...*kgo.Record) error {
	if len(records) == 0 {
		return nil
	}
	if l.isTransactional && len(l.uncommitted) == 0 {
		if err := l.producer.BeginTransaction(); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	sent := time.Now()
	if err := l.producer.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return fmt.Errorf("produce: %w", err)
	}
	acked := time.Now()

	starts, ends := map[int32]int64{}, map[int32]int64{}
	for _, record := range records {
		if ends[record.Partition] == 0 {
			starts[record.Partition] = record.Offset
		}
		ends[record.Partition] = record.Offset + 1
	}
	for _, record := range records {
		entry := oracle.Record{
			Message: messageOf(record), Offset: record.Offset, WriteStart: starts[record.Partition], WriteEnd: ends[record.Partition],
			MinTimestamp: record.Timestamp.UnixMilli(), MaxTimestamp: record.Timestamp.UnixMilli(),
			IsTransactional: l.isTransactional, IsSynchronous: l.isSynchronous,
		}
		if l.topic.Settings()["message.timestamp.type"] == "LogAppendTime" {
			entry.MinTimestamp, entry.MaxTimestamp = sent.UnixMilli(), acked.UnixMilli()
		}
		if !l.isTransactional {
			entry.Committed = acked
		}
		partition := &l.topic.Partitions[record.Partition]
		partition.Records = append(partition.Records, entry)
		if l.isTransactional {
			l.uncommitted[entry.ID] = true
		}
	}
	return nil
}

// endTransaction commits or aborts the open transaction, if there is one.
func (l *life) endTransaction(ctx context.Context) error {
	return l.endTransactionWith(ctx, kgo.TransactionEndTry(chance(l.random, 70)))
}

// endTransactionWith returns when consumers can read past the transaction's markers.
func (l *life) endTransactionWith(ctx context.Context, commit kgo.TransactionEndTry) error {
	if len(l.uncommitted) == 0 {
		return nil
	}
	if err := l.producer.EndTransaction(ctx, commit); err != nil {
		return fmt.Errorf("end the transaction: %w", err)
	}
	err := l.observe(ctx, func(v *oracle.View) error {
		for id, p := range l.topic.Partitions {
			if v.Partitions[id].End < p.End() {
				return fmt.Errorf("partition %d lacks its marker", id)
			}
		}
		return nil
	})
	for record := range l.topic.Records {
		if l.uncommitted[record.ID] && bool(commit) {
			record.Committed = time.Now()
		}
	}
	clear(l.uncommitted)
	l.logf("the transaction ends; committed: %t", commit)
	return err
}
