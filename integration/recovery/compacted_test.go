//go:build integration && release

package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

const changelog = "bank-balances-changelog"

var fastCleaner = kafka.Config{Properties: map[string]string{"log.cleaner.backoff.ms": "200"}}

// bank sends payments to Balances.java, and knows the balances that they must give.
type bank struct {
	random   *rand.Rand
	balances map[string]string
}

func (b *bank) pay(t *testing.T, c *fixture.Cluster, payments int) {
	var records []*kgo.Record
	for range payments {
		account, value := fmt.Sprint("account-", b.random.IntN(40)), "close"
		if amount := b.random.IntN(10); amount == 0 {
			delete(b.balances, account)
		} else {
			balance, _ := strconv.Atoi(b.balances[account])
			value, b.balances[account] = strconv.Itoa(amount), strconv.Itoa(balance+amount)
		}
		records = append(records, &kgo.Record{Topic: "payments", Partition: int32(account[len(account)-1] % 2), Key: []byte(account), Value: []byte(value)})
	}
	client := newClient(t, c, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	require.NoError(t, client.ProduceSync(fixture.Deadline(t, 2*time.Minute), records...).FirstErr())
}

func (b *bank) await(t *testing.T, c *fixture.Cluster) {
	fixture.Eventually(t, "the changelog has the balances", func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		table, _, err := readTable(ctx, c, changelog, 2)
		return errors.Join(err, fixture.ErrorUnless(maps.Equal(table, b.balances), "it has %v instead of %v", table, b.balances))
	})
}

// readTable returns the table of a read_committed consumer, and the offset of each key's value.
func readTable(ctx context.Context, c *fixture.Cluster, topic string, partitions int) (table map[string]string, offsets map[string]int64, _ error) {
	table, offsets = map[string]string{}, map[string]int64{}
	options := append(c.Client(), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	err := load.Read(ctx, options, load.Partitions(partitions, topic), func(r *kgo.Record) {
		table[string(r.Key)], offsets[string(r.Key)] = string(r.Value), r.Offset
		if r.Value == nil {
			delete(table, string(r.Key))
			delete(offsets, string(r.Key))
		}
	})
	return table, offsets, err
}

// startBalances starts the application without local state.
func startBalances(t *testing.T, c *fixture.Cluster) *process.Process {
	dir, err := artifact.Install(t.Context(), "frameworks")
	require.NoError(t, err)
	p, err := process.Start(process.Spec{
		Name: "streams", Log: filepath.Join(c.Dir, "streams.log"), Path: "java",
		Args: []string{
			"-Xmx256m", "-XX:TieredStopAtLevel=1", "-Dlog4j2.level=WARN", "-cp", filepath.Join(dir, "libs", "*"),
			"testdata/Balances.java", strings.Join(c.Cluster.Addresses(), ","), t.TempDir(),
		},
	})
	require.NoError(t, err)
	t.Cleanup(p.Kill)
	return p
}

func TestCompactedTopicComesBack(t *testing.T) {
	ctx := t.Context()
	lost := fixture.Start(t, testbed.Config{Upload: ".*", Kafka: fastCleaner})
	require.NoError(t, lost.CreateTopic(ctx, "payments", 2, nil))
	b := &bank{random: rand.New(rand.NewPCG(1, 2)), balances: map[string]string{}}
	streams := startBalances(t, lost)
	b.pay(t, lost, 300)
	b.await(t, lost)
	for _, z := range lost.Zones {
		b.pay(t, lost, 100)
		require.NoError(t, z.Broker.Stop(fixture.Deadline(t, time.Minute)))
		require.NoError(t, z.Broker.Start(ctx))
		b.pay(t, lost, 100)
		require.NoError(t, lost.AwaitInSync(ctx, changelog))
		out, err := z.Daemon.Run(ctx, "backup", "verify")
		require.NotContains(t, string(out), "INCOMPLETE: "+changelog, err)
	}
	b.await(t, lost)
	described := describeTopics(t, lost, []string{changelog})

	// The groups' offsets can be older than the records. Once the backup has the last ones, the application repeats no payment.
	quiet := time.Now().UnixMilli()
	for partition := range int32(2) {
		awaitPin(t, lost, changelog, func(pin *framev1.Pin) bool {
			return pin.GetPartition() == partition && pin.GetCopy() == nil && pin.GetLacksCopySinceMs() == 0 && pin.GetReportedAtMs() > quiet
		})
	}
	groups, err := lost.Admin().ListGroups(ctx)
	require.NoError(t, err)
	awaitGroup(t, lost, groups.Groups()[0])
	awaitMoment(t, lost)
	awaitExport(t, lost, lost.Zones[0], changelog)
	streams.Kill()
	for _, z := range lost.Zones {
		z.Broker.Kill()
		z.Daemon.Kill()
	}

	c := fixture.Start(t, testbed.Config{Stock: true, Kafka: fastCleaner})
	out, err := lost.Zones[0].Daemon.Run(ctx, "backup", "replay", "--all-topics", "--bootstrap-server", controller(c).Address())
	t.Logf("%s", out)
	require.NoError(t, err)
	require.Equal(t, described, describeTopics(t, c, []string{changelog}))
	table, _, err := readTable(ctx, c, changelog, 2)
	require.NoError(t, err)
	require.Equal(t, b.balances, table)

	startBalances(t, c)
	b.pay(t, c, 200)
	b.await(t, c)
}

// The copy has gaps, a tombstone with a delete horizon, and a log start offset within a gap. The topic's own sections continue it.
func TestRestoreOfACompactedTopic(t *testing.T) {
	const topic = "table"
	ctx := t.Context()
	c := fixture.Start(t, testbed.Config{Zones: 2, BucketOnlyZones: 1, Kafka: fastCleaner})
	host := c.Zones[0]
	settings := map[string]string{"cleanup.policy": "compact,delete", "segment.ms": "100", "min.cleanable.dirty.ratio": "0.01"}
	require.NoError(t, c.CreateTopicOn(ctx, topic, settings, []int32{int32(host.Broker.ID)}))
	client := newClient(t, c)
	produce := func(words string) {
		for word := range strings.FieldsSeq(words) {
			key, value, isValue := strings.Cut(word, "=")
			record := &kgo.Record{Topic: topic, Key: []byte(key)}
			if isValue {
				record.Value = []byte(value)
			}
			time.Sleep(110 * time.Millisecond)
			require.NoError(t, client.ProduceSync(ctx, record).FirstErr())
		}
	}
	produce("a=1 a=2 a=3 b=1 c=1 b d=1 a=4 e=1 f=1")
	fixture.Eventually(t, "the cleaner has run", func(ctx context.Context) error {
		count, err := load.Count(ctx, c.Client(), load.Partitions(1, topic), kgo.ReadCommitted())
		return errors.Join(err, fixture.ErrorUnless(count == 6, "%d records", count))
	})
	deleted, err := c.Admin().DeleteRecords(ctx, kadm.Offsets{topic: {0: {Topic: topic, At: 2}}})
	require.NoError(t, errors.Join(err, deleted.Error()))
	require.NoError(t, kafka.Configure(ctx, c.Admin(), []kadm.AlterConfig{kafka.Setting("walbridge.backup.topics", topic)}))
	awaitPin(t, c, topic, func(pin *framev1.Pin) bool { return pin.GetCopy().GetCompletedAtMs() > 0 })
	produce("c=2 d")
	awaitExport(t, c, host, topic)
	table, offsets, err := readTable(ctx, c, topic, 1)
	require.NoError(t, err)
	require.Equal(t, map[string]string{"a": "4", "c": "2", "e": "1", "f": "1"}, table)

	require.NoError(t, host.Broker.Stop(fixture.Deadline(t, time.Minute)))
	deleteDirs(t, host.Broker.LogDirs...)
	out, err := host.StartAfterRestore(ctx)
	require.NoError(t, err, "%s", out)
	require.NotContains(t, string(out), "WARNING")
	awaitLeaders(t, c, topic)

	restored, restoredOffsets, err := readTable(ctx, c, topic, 1)
	require.NoError(t, err)
	require.Equal(t, table, restored)
	require.Equal(t, offsets, restoredOffsets)
	dir, err := artifact.Install(ctx, "frameworks")
	require.NoError(t, err)
	printed := fixture.Run(t, "java", "-cp", filepath.Join(dir, "libs", "*"), "testdata/PrintTable.java", host.Broker.Address(), topic)
	require.Contains(t, printed, "{a=4@7, c=2@10, e=1@8, f=1@9}")
}
