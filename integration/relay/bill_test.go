//go:build integration

package relay_test

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/netns"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// bill is a part of the JSON output of `walbridge savings`.
type bill struct {
	Total      billLine
	Directions map[string]billLine
	Avoided    map[string]float64 `json:"month_usd_avoided"`
	Actions    []struct {
		Kind  string
		Steps []struct {
			Command, Zone string
			Client        string `json:"client_id"`
			Settings      []string
		}
	}
}

type billLine struct {
	Rate  float64 `json:"bytes_per_second"`
	Now   float64 `json:"month_usd"`
	After float64 `json:"month_usd_after"`
}

// feed is a Java producer with default settings on its own host.
type feed struct {
	client, zone string
	settings     []string
	stdin        io.Writer
}

// billedCluster has producers and consumers on their own hosts, by direction.
type billedCluster struct {
	cluster
	prices string
	feeds  []*feed
	hosts  map[string][]*netns.Host
}

// TestWholeBill compares the report with the packets between the zones, takes its actions, and measures their effect.
func TestWholeBill(t *testing.T) {
	prices := fixture.TempFile(t, unitPrices) // The load is below the break-even volume at list prices.
	c := &billedCluster{prices: prices, hosts: map[string][]*netns.Host{}, cluster: startCluster(t, testbed.Config{
		Namespaces: true, MTU: 9001, Relay: map[string]string{"prices": prices}, // The MTU of an AWS VPC.
	})}
	c.configureBrokers(t, setting("walbridge.subnets", c.Subnets()))
	for _, topic := range []string{"clicks", "orders"} {
		require.NoError(t, c.CreateTopic(t.Context(), topic, 6, nil))
	}
	c.startFeed(t, "checkout", "orders", c.Zones[1])
	var consumers []*consumer
	for _, z := range c.Zones {
		c.startFeed(t, "tracker", "clicks", z)
		consumers = append(consumers, c.startFranzGo(t, z, "clicks", "orders"))
		c.hosts["consume"] = append(c.hosts["consume"], consumers[len(consumers)-1].host)
	}
	fixture.Eventually(t, "all producers run", func(context.Context) error {
		isIdle := func(h *netns.Host) bool { return h.CrossAZSent() < 1e6 }
		return fixture.ErrorUnless(!slices.ContainsFunc(c.hosts["produce"], isIdle), "a producer has not started")
	})

	report, before := c.measure(t)
	for _, direction := range []string{"produce", "replicate", "consume"} {
		assertNear(t, direction+" bytes per second", before[direction], report.Directions[direction].Rate)
	}
	var kinds []string
	for _, a := range report.Actions {
		kinds = append(kinds, a.Kind)
	}
	require.Subset(t, kinds, []string{"relay", "selector", "rack_aware", "leaders"})
	c.takeActions(t, report)
	require.NoError(t, c.AwaitRelayed(t.Context()))
	fixture.Eventually(t, "the routes have settled", func(context.Context) error {
		h := c.clusterStatus(t).GetRelay().GetHealth()
		return fixture.ErrorUnless(h.GetTraffic().GetAvoidedRatio() > 0.5 && checkLocality(consumers, time.Second) == nil, "%v", h)
	})

	second, after := c.measure(t)
	saved, predicted := 1-after["all"]/before["all"], 1-report.Total.After/report.Total.Now
	t.Logf("actions %v: predicted %.1f %%, measured %.1f %%; bytes per second before %v, after %v", kinds, 100*predicted,
		100*saved, before, after)
	assert.GreaterOrEqual(t, saved, 0.9)
	assert.InEpsilon(t, saved, predicted, 0.1)
	assert.Positive(t, second.Avoided["replicate"])
	assert.Positive(t, second.Avoided["consume"])
	c.checkReplication(t)
}

func (c *billedCluster) startFeed(t *testing.T, client, topic string, z *testbed.Zone) {
	host, err := c.Host(z)
	require.NoError(t, err)
	stdin, writer, err := os.Pipe()
	require.NoError(t, err)
	defer stdin.Close()
	libs, err := artifact.KafkaLibs(kafka.Newest) // Older clients lack KIP-1123.
	require.NoError(t, err)
	p, err := process.Start(process.Spec{
		Name: client, Path: "java", Log: filepath.Join(c.Dir, client+"-"+z.Name+".log"), Stdin: stdin, Enter: host.Enter,
		Args: []string{"-Xmx128m", "-XX:TieredStopAtLevel=1", "-cp", libs + "/*", "testdata/Feed.java", c.bootstrapServers(), topic},
	})
	require.NoError(t, err)
	t.Cleanup(func() { p.Kill(); _ = writer.Close() })
	f := &feed{client: client, zone: z.Name, settings: []string{"client.id=" + client}, stdin: writer}
	c.feeds, c.hosts["produce"] = append(c.feeds, f), append(c.hosts["produce"], host)
	fmt.Fprintln(f.stdin, f.settings[0])
}

// measure runs `walbridge savings`, and returns the cross-AZ bytes per second of each direction and of all.
func (c *billedCluster) measure(t *testing.T) (bill, map[string]float64) {
	count := func() map[string]float64 {
		bytes := map[string]float64{"all": float64(c.CrossAZBytes())}
		for direction, hosts := range c.hosts {
			for _, h := range hosts {
				_, received := h.Received()
				bytes[direction] += float64(received + h.CrossAZSent())
			}
		}
		bytes["replicate"] = bytes["all"] - bytes["produce"] - bytes["consume"]
		return bytes
	}
	var report struct{ Bill bill }
	start, before := time.Now(), count()
	require.NoError(t, c.Zones[0].Host().Do(func() error {
		c.runCLI(t, &report, "savings", "--cloud", "aws-us-east-1", "--prices", c.prices, "--for", "20s")
		return nil
	}))
	rates := count()
	for direction := range rates {
		rates[direction] = (rates[direction] - before[direction]) / time.Since(start).Seconds()
	}
	return report.Bill, rates
}

// takeActions runs the printed commands in a shell with Kafka's tools, and restarts the producers with the printed settings.
func (c *billedCluster) takeActions(t *testing.T, report bill) {
	upstream, err := artifact.Install(t.Context(), "upstream")
	require.NoError(t, err)
	script := "set -e\n"
	for tool, class := range map[string]string{
		"configs": "ConfigCommand", "reassign-partitions": "reassign.ReassignPartitionsCommand", "leader-election": "LeaderElectionCommand",
	} {
		script += fmt.Sprintf("kafka-%s.sh() { java -XX:TieredStopAtLevel=1 -cp '%s/libs/*' org.apache.kafka.tools.%s \"$@\"; }\n", tool, upstream, class)
	}
	for _, a := range report.Actions {
		for _, step := range a.Steps {
			script += step.Command + "\n"
			for _, f := range c.feeds {
				if step.Client == f.client && (step.Zone == "" || step.Zone == f.zone) {
					f.settings = append(f.settings, step.Settings...)
				}
			}
		}
	}
	for _, f := range c.feeds {
		fmt.Fprintln(f.stdin, strings.Join(f.settings, " "))
	}
	require.NoError(t, c.Zones[0].Host().Do(func() error {
		shell := exec.CommandContext(fixture.Deadline(t, 3*time.Minute), "bash", "-c", script)
		shell.Dir = t.TempDir()
		out, err := shell.CombinedOutput()
		t.Logf("%s\n%s", script, out)
		return err
	}))
}

// TestAccountingIsBounded produces with 100,000 long client ids. The soak tier uses 10,000 topics.
func TestAccountingIsBounded(t *testing.T) {
	const clients, heavy, connections = 100_000, 10, 4
	topics := byTier(300, 10_000)
	brokers := authorizingBrokers(t)
	brokers.Heap, brokers.Properties[relayKey] = "1g", "false"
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

	query := func(user, password string) *walbridgev1.AgentResponse {
		client, err := kgo.NewClient(kgo.SeedBrokers(broker.Address()), kgo.SASL(plain.Auth{User: user, Pass: password}.AsMechanism()))
		require.NoError(t, err)
		defer client.Close()
		field, err := proto.Marshal(&walbridgev1.AgentRequest{Account: true})
		require.NoError(t, err)
		request, answer := kmsg.NewPtrDescribeClusterRequest(), &walbridgev1.AgentResponse{}
		request.UnknownTags.Set(tag, field)
		response, err := request.RequestWith(t.Context(), client)
		require.NoError(t, err)
		response.UnknownTags.Each(func(_ uint32, value []byte) { require.NoError(t, proto.Unmarshal(value, answer)) })
		return answer
	}
	entries := query(fixture.User, fixture.Password).GetAccount().GetEntries()
	t.Logf("the live heap grew by %.1f MiB, with %d entries", float64(grown)/(1<<20), len(entries))
	slices.SortFunc(entries, func(a, b *walbridgev1.TrafficEntry) int { return int(b.Counters.Bytes) - int(a.Counters.Bytes) })
	for i, e := range entries[:heavy] {
		rank := heavy - 1 - i
		assert.Equal(t, fmt.Sprint("heavy-", rank, topic(rank)), e.GetClientId()+e.GetTopic())
		assert.EqualValues(t, clients/1000*len(recordBatch(100*(rank+1))), e.GetCounters().GetBytes(), e.GetClientId())
	}

	fixture.Eventually(t, "the query has started the sampling", func(context.Context) error {
		produce(1, func(int) (string, string, int) { return "zeros", topic(0), 100_000 })
		sum := query(fixture.User, fixture.Password).GetAccount().GetTotals()[0].GetCounters()
		return fixture.ErrorUnless(sum.CompressibleBytes > 99_000 && sum.UnkeyedBytes == sum.SampledBytes, "%v", sum)
	})

	_, err := c.Admin().CreateACLs(t.Context(), kadm.NewACLs().Allow("User:"+reader).Topics("*").Operations(kadm.OpAll).
		ResourcePatternType(kadm.ACLPatternLiteral))
	require.NoError(t, err)
	denied := query(reader, "secret")
	require.True(t, proto.Equal(&walbridgev1.AgentResponse{Denied: true}, denied), "%.200v", denied)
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
