//go:build integration && release

package relay_test

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// TestAccountingIsBounded produces with 100,000 long client ids to 10,000 topics.
func TestAccountingIsBounded(t *testing.T) {
	const clients, topics, heavy, connections = 100_000, 10_000, 10, 4
	brokers := fixture.Security{Mechanism: "PLAIN"}.Kafka(t)
	brokers.Heap = "1g"
	t.Setenv("TMPDIR", testbed.TmpfsDir()) // Kafka syncs the files of each new partition.
	c := startCluster(t, testbed.Config{Zones: 1, Kafka: brokers})
	broker := c.Zones[0].Broker
	topic := func(n int) string { return fmt.Sprintf("topic-%0200d", n%topics) }
	for first := 0; first < topics; first += 100 {
		var names []string
		for n := range 100 {
			names = append(names, topic(first+n))
		}
		created, err := c.Admin().CreateTopics(t.Context(), 1, 1, nil, names...)
		require.NoError(t, err)
		require.NoError(t, created.Error())
		fixture.Eventually(t, "the topics have leaders", func(ctx context.Context) error {
			ends, err := c.Admin().ListEndOffsets(ctx, names...)
			return fixture.ErrorUnless(err == nil && ends.Error() == nil && len(ends) == len(names), "%v, %v", err, ends.Error())
		})
	}
	produce := func(n int, request func(i int) (client, topic string, size int)) {
		var group errgroup.Group
		for first := range connections {
			group.Go(func() error { return produceAs(broker.Address(), first, connections, n, request) })
		}
		require.NoError(t, group.Wait())
	}
	liveHeap := func() int {
		histogram := fixture.Run(t, "jcmd", strconv.Itoa(broker.PID()), "GC.class_histogram")
		bytes, err := strconv.Atoi(regexp.MustCompile(`Total +\d+ +(\d+)`).FindStringSubmatch(histogram)[1])
		require.NoError(t, err)
		return bytes
	}
	// Kafka's own state for each topic is not part of the measurement.
	produce(topics, func(i int) (string, string, int) { return "first", topic(i), 1 })
	before := liveHeap()
	produce(clients, func(i int) (string, string, int) {
		if rank := i % 1000; rank < heavy {
			return fmt.Sprint("heavy-", rank), topic(rank), 100 * (rank + 1)
		}
		return fmt.Sprint(i, strings.Repeat("€", 200)), topic(i), 1 + i%50
	})
	grown := liveHeap() - before
	assert.Less(t, grown, 12<<20, "the first entries are much smaller, and add less than 4 MiB")

	admin, err := kgo.NewClient(c.Client()...)
	require.NoError(t, err)
	defer admin.Close()
	entries := queryAccount(t, admin).GetLedger().GetEntries()
	t.Logf("the live heap grew by %.1f MiB, with %d entries", float64(grown)/(1<<20), len(entries))
	slices.SortFunc(entries, func(a, b *walbridgev1.TrafficEntry) int { return int(b.Counters.Bytes) - int(a.Counters.Bytes) })
	for i, e := range entries[:heavy] {
		rank := heavy - 1 - i
		assert.Equal(t, fmt.Sprint("heavy-", rank, topic(rank)), e.GetClientId()+e.GetTopic())
		assert.EqualValues(t, clients/1000*len(recordBatch(100*(rank+1))), e.GetCounters().GetBytes(), e.GetClientId())
	}

	fixture.Eventually(t, "the query has started the sampling", func(context.Context) error {
		produce(1, func(int) (string, string, int) { return "zeros", topic(0), 100_000 })
		sum := queryAccount(t, admin).GetLedger().GetTotals()[0].GetCounters()
		return fixture.ErrorUnless(sum.CompressibleBytes > 99_000 && sum.UnkeyedBytes == sum.SampledBytes, "%v", sum)
	})
}

// produceAs sends every step-th of n requests on one connection, each with its own client id, and waits for the responses.
func produceAs(address string, first, step, n int, request func(i int) (client, topic string, size int)) error {
	conn, err := net.DialTimeout("tcp", address, time.Minute)
	if err != nil {
		return err
	}
	defer conn.Close()
	out := kmsg.NewRequestFormatter().AppendRequest(nil, saslHandshake, 0)
	login := &kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: []byte("\x00" + fixture.User + "\x00" + fixture.Password)}
	out = append(out, kmsg.NewRequestFormatter().AppendRequest(nil, login, 0)...)
	responses := 2
	for i := first; i < n; i, responses = i+step, responses+1 {
		client, topic, size := request(i)
		out = append(out, kmsg.NewRequestFormatter(kmsg.FormatterClientID(client)).AppendRequest(nil, &kmsg.ProduceRequest{
			Version: 9, Acks: 1, TimeoutMillis: 60_000,
			Topics: []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: recordBatch(size)}}}},
		}, 0)...)
	}
	err = conn.SetDeadline(time.Now().Add(5 * time.Minute))
	go func() { _, _ = conn.Write(out) }() // The reads report a failure.
	for in := bufio.NewReader(conn); responses > 0 && err == nil; responses-- {
		var size int32
		if err = binary.Read(in, binary.BigEndian, &size); err == nil {
			_, err = in.Discard(int(size))
		}
	}
	return err
}
