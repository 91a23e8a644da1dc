package relaycases

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/process"
)

// electLeaders makes each broker in turn the preferred leader, and elects it.
func electLeaders(ctx context.Context, r *rig) error {
	return errors.Join(r.bed.Move(ctx, r.topic, 2, 3, 1), r.bed.Move(ctx, r.topic, 3, 1, 2), r.bed.Move(ctx, r.topic, 1, 2, 3))
}

// moveReplicas takes a broker's replicas away and gives them back. What it catches up with must not go through the store:
// nobody else needs it, and it would delay the load.
func moveReplicas(ctx context.Context, r *rig) error {
	const records, bytes = 3000, 10_000
	topic, err := r.fill(ctx, "history", records, bytes)
	if err != nil {
		return err
	}
	if err := errors.Join(r.bed.Move(ctx, topic, 1, 2), r.bed.Move(ctx, r.topic, 1, 2)); err != nil {
		return err
	}
	before, err := r.storedOf(ctx, topic)
	if err != nil {
		return err
	}
	if err := errors.Join(r.bed.Move(ctx, topic, 1, 2, 3), r.bed.Move(ctx, r.topic, 1, 2, 3)); err != nil {
		return err
	}
	after, err := r.storedOf(ctx, topic)
	if err != nil {
		return err
	}
	if through := after - before; through > records*bytes/10 {
		return fmt.Errorf("of the %d bytes of a new replica %d came through the store", records*bytes, through)
	}
	return r.has(ctx, topic, upTo(0, records))
}

// moveLogDirs moves the replicas of the leader and of a follower to the other disk.
func moveLogDirs(ctx context.Context, r *rig) error {
	for _, z := range r.bed.Zones[:2] {
		if err := r.bed.SwapLogDirs(ctx, z, r.topic); err != nil {
			return err
		}
	}
	return nil
}

// createAgain deletes a topic and creates another one of the same name, with other records at the same offsets.
func createAgain(ctx context.Context, r *rig) error {
	for first := 0; first < 300; first += 100 {
		topic := r.topic + "-again"
		if err := r.bed.CreateTopicLedBy(ctx, topic, few, 1); err != nil {
			return err
		}
		numbers := upTo(first, first+100)
		if err := r.send(ctx, topic, numbers, recordBytes); err != nil {
			return err
		}
		if err := r.has(ctx, topic, numbers); err != nil {
			return err
		}
		if _, err := r.bed.Admin().DeleteTopic(ctx, topic); err != nil {
			return err
		}
	}
	return nil
}

// keepOut keeps a topic out of the store, and then no longer.
func keepOut(ctx context.Context, r *rig) error {
	const setting, records = "remote.wal.storage.enable", 30
	topic, err := r.fill(ctx, "private", records, recordBytes)
	if err != nil {
		return err
	}
	sent := records
	for _, value := range []string{"false", "true"} {
		if err := kafka.ConfigureTopic(ctx, r.bed.Admin(), topic, kadm.AlterConfig{Name: setting, Value: &value}); err != nil {
			return err
		}
		// The daemons learn it a moment later.
		err = await.Until(ctx, noController, setting+" is "+value, func(ctx context.Context) error {
			before, err := r.storedOf(ctx, topic)
			if err != nil {
				return err
			}
			if err := r.send(ctx, topic, upTo(sent, sent+records), recordBytes); err != nil {
				return err
			}
			sent += records
			after, err := r.storedOf(ctx, topic)
			if err != nil {
				return err
			}
			if stored := after - before; (stored == 0) != (value == "false") {
				return fmt.Errorf("two followers fetched %d bytes through the store, of %d each", stored, records*recordBytes)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return r.has(ctx, topic, upTo(0, sent))
}

// transact commits transactions over all partitions, and aborts every fourth.
func transact(ctx context.Context, r *rig) error {
	topic, err := r.fill(ctx, "all", 0, 0)
	if err != nil {
		return err
	}
	client, err := r.producer(kgo.TransactionalID(topic))
	if err != nil {
		return err
	}
	defer client.Close()
	var committed []int
	for n := range 20 {
		if err := client.BeginTransaction(); err != nil {
			return err
		}
		numbers := upTo(n*few, (n+1)*few)
		for _, number := range numbers {
			if err := client.ProduceSync(ctx, numbered(topic, number, recordBytes)).FirstErr(); err != nil {
				return err
			}
		}
		commit := n%4 != 0
		if err := client.EndTransaction(ctx, kgo.TransactionEndTry(commit)); err != nil {
			return err
		}
		if commit {
			committed = append(committed, numbers...)
		}
	}
	return r.has(ctx, topic, committed, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
}

// sendLargest sends batches of the most that a topic takes: by default, and if it is told to take more.
func sendLargest(ctx context.Context, r *rig) error {
	const overhead = 100 // more than a batch with one record has
	for most, records := range map[int]int{1 << 20: 30, 20 << 20: 4} {
		topic := fmt.Sprintf("%s-%d", r.topic, most)
		if err := r.bed.CreateTopic(ctx, topic, few, map[string]string{"max.message.bytes": fmt.Sprint(most)}); err != nil {
			return err
		}
		numbers := upTo(0, records)
		if err := r.send(ctx, topic, numbers, most-overhead, kgo.ProducerBatchMaxBytes(int32(most))); err != nil {
			return err
		}
		if err := r.has(ctx, topic, numbers, kgo.FetchMaxBytes(64<<20)); err != nil {
			return err
		}
	}
	return nil
}

// keepBusy sends more to a partition than its followers can get of it through the store. They must not fall behind, or they would be taken
// for out of sync.
func keepBusy(ctx context.Context, r *rig) error {
	const (
		rounds, each, bytes = 1200, 6, 10_000 // 6 MB/s
		interval, most      = 10 * time.Millisecond, 3 * time.Second
	)
	topic, err := r.fill(ctx, "busy", 0, 0)
	if err != nil {
		return err
	}
	client, err := r.producer(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(), kgo.ProducerBatchMaxBytes(16<<10))
	if err != nil {
		return err
	}
	defer client.Close()
	before, err := r.fetched(ctx)
	if err != nil {
		return err
	}
	for start, n := time.Now(), 0; n < rounds; n++ {
		for i := range each {
			record := numbered(topic, n*each+i, bytes)
			record.Partition = 0
			client.Produce(ctx, record, nil)
		}
		if err := await.Sleep(ctx, time.Until(start.Add(time.Duration(n)*interval))); err != nil {
			return err
		}
	}
	if err := client.Flush(ctx); err != nil {
		return err
	}
	start := time.Now()
	if err := r.send(ctx, topic, []int{0}, recordBytes); err != nil { // To the same partition, and all replicas must have it.
		return err
	}
	if lag := time.Since(start); lag > most {
		after, err := r.fetched(ctx)
		return errors.Join(err, fmt.Errorf("the followers of a busy partition are %v behind, at most %v are wanted; bytes by their way "+
			"before and after: %v, %v", lag, most, before, after))
	}
	_, err = r.bed.CompareReplicas(ctx, topic)
	return err
}

// givers counts the records that each broker gave to a consumer.
type givers struct {
	mu      sync.Mutex
	records map[int32]int
}

func (g *givers) OnFetchBatchRead(b kgo.BrokerMetadata, _ string, _ int32, m kgo.FetchBatchMetrics) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.records[b.NodeID] += m.NumRecords
}

// consumeAtFollower consumes in the rack of a follower, which must have what the leader has.
func consumeAtFollower(ctx context.Context, r *rig) error {
	at := r.bed.Zones[follower]
	// On a busy machine the follower may not be in sync for a moment. Then the leader gives its records.
	return await.Until(ctx, time.Minute, "a consumer reads from the follower in its rack", func(ctx context.Context) error {
		from, read := &givers{records: map[int32]int{}}, 0
		client := append(r.bed.Client(), kgo.Rack(at.Name), kgo.WithHooks(from))
		if err := load.Read(ctx, client, load.Partitions(partitions, r.topic), func(*kgo.Record) { read++ }); err != nil {
			return err
		}
		from.mu.Lock()
		defer from.mu.Unlock()
		if from.records[int32(at.Broker.ID)] < read*9/10 {
			return fmt.Errorf("of %d records these came from each broker: %v; want them from %d", read, from.records, at.Broker.ID)
		}
		return nil
	})
}

// tier has all but the end of a topic only in the remote storage. A new replica begins there.
func tier(ctx context.Context, r *rig) error {
	const records = 1500
	topic := r.topic + "-remote"
	err := r.bed.CreateTopic(ctx, topic, few, map[string]string{
		"remote.storage.enable": "true", "segment.bytes": fmt.Sprint(1 << 20), "local.retention.bytes": "1",
	})
	if err != nil {
		return err
	}
	if err := r.send(ctx, topic, upTo(0, records), 10_000); err != nil {
		return err
	}
	err = await.Until(ctx, noController, "brokers have only the end of "+topic, func(ctx context.Context) error {
		offsets, err := r.bed.Admin().ListLocalLogStartOffsets(ctx, topic)
		if err != nil {
			return err
		}
		for id := range int32(few) {
			if o, _ := offsets.Lookup(topic, id); o.Offset < records/few/2 { // or an error
				return fmt.Errorf("partition %d begins at offset %d, error: %v", id, o.Offset, o.Err)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := errors.Join(r.bed.Move(ctx, topic, 1, 2), r.bed.Move(ctx, topic, 1, 2, 3)); err != nil {
		return err
	}
	return r.has(ctx, topic, upTo(0, records))
}

// moveRack moves a broker to the leader's rack. Between those two the store would be pure cost.
func moveRack(ctx context.Context, r *rig) error {
	if err := r.restartIn(ctx, r.bed.Zones[leader].Name); err != nil {
		return err
	}
	const what = "only the broker in another rack fetches through the store"
	return await.Until(ctx, noController, what, func(ctx context.Context) error {
		status, err := r.bed.Zones[leader].Status(ctx)
		if err != nil {
			return err
		}
		for _, p := range status.GetRelay().GetPeers() {
			same, why := int(p.GetBrokerId()) == r.moving().ID, p.GetFallbackReason()
			if same != (p.GetFetchers() == 0) || same != strings.Contains(why, "same rack") {
				return fmt.Errorf("broker %d has %d fetchers, and fetches from it are direct because %q", p.GetBrokerId(),
					p.GetFetchers(), why)
			}
		}
		return nil
	})
}

func moveRackBack(ctx context.Context, r *rig) error { return r.restartIn(ctx, r.bed.Zones[2].Name) }

// moving is the broker that moves to another rack.
func (r *rig) moving() *kafka.Broker { return r.bed.Zones[2].Broker }

func (r *rig) restartIn(ctx context.Context, rack string) error {
	b := r.moving()
	if err := b.Stop(ctx); err != nil {
		return err
	}
	b.Properties["broker.rack"] = rack
	return b.Start(ctx)
}

// electUnclean elects a leader that lacks records. The old one has to drop them when it follows.
func electUnclean(ctx context.Context, r *rig) error {
	old, next := r.bed.Zones[leader].Broker, r.bed.Zones[follower].Broker
	topic, err := r.fill(ctx, "lossy", 100, recordBytes)
	if err != nil {
		return err
	}
	if err := r.bed.Move(ctx, topic, int32(old.ID), int32(next.ID)); err != nil {
		return err
	}
	if err := next.Stop(ctx); err != nil {
		return err
	}
	if err := r.send(ctx, topic, upTo(100, 200), recordBytes); err != nil {
		return err
	}
	old.Kill()
	if err := next.Start(ctx); err != nil {
		return err
	}
	if err := r.bed.ElectUnclean(ctx, topic, int32(next.ID)); err != nil {
		return err
	}
	if err := r.send(ctx, topic, upTo(200, 300), recordBytes); err != nil {
		return err
	}
	if err := old.Start(ctx); err != nil {
		return err
	}
	return r.has(ctx, topic, append(upTo(0, 100), upTo(200, 300)...))
}

// createMany creates 5,000 partitions, and sends something to each. The daemons must not need much more memory for them.
func createMany(ctx context.Context, r *rig) error {
	const topics, each, most = 10, 500, 512 << 20
	for n := range topics {
		topic := fmt.Sprintf("%s-%d", r.topic, n)
		// Kafka maps each log's indexes into memory. Of the default size, 30,000 of them fill 20 GB of the page cache.
		small := map[string]string{"segment.index.bytes": "16384"}
		if err := r.bed.CreateTopic(ctx, topic, each, small); err != nil {
			return err
		}
	}
	client, err := r.producer()
	if err != nil {
		return err
	}
	defer client.Close()
	for round := range 10 {
		var records []*kgo.Record
		for n := range topics * each {
			record := numbered(fmt.Sprintf("%s-%d", r.topic, n/each), n, recordBytes)
			record.Partition = int32(n % each)
			records = append(records, record)
		}
		if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
			return fmt.Errorf("round %d of records for all partitions: %w", round+1, err)
		}
	}
	for n := range topics {
		if _, err := r.bed.CompareReplicas(ctx, fmt.Sprintf("%s-%d", r.topic, n)); err != nil {
			return err
		}
	}
	for _, z := range r.bed.Zones {
		peak, err := process.PeakMemory(z.Daemon.PID())
		if err != nil {
			return err
		}
		if peak > most {
			return fmt.Errorf("the daemon of %s needed %d MiB, at most %d are wanted", z.Name, peak>>20, most>>20)
		}
	}
	return nil
}
