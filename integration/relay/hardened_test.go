//go:build integration

package relay_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/integration/harness/disruption"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/integration/harness/testca"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// reader and readerPassword are the credentials of a user who has only the ACLs that a subtest grants.
const reader, readerPassword = "mallory", "secret"

// disruptionsInCI are those that need real processes or the real SDK. The simulator's fallback scenarios and TestSmoke cover the
// others, which run on real brokers every night.
var disruptionsInCI = []string{
	"follower_daemon_killed", "leader_daemon_hung", "bucket_reads_hang", "bucket_reads_corrupt", "bucket_writes_hang",
}

// TestHardenedCluster runs the relay on one cluster that combines the conditions of a restrictive production site:
//
//   - The brokers run different Kafka versions, as during a rolling upgrade.
//   - All listeners for clients and brokers use SASL_SSL with SCRAM, and an authorizer enforces ACLs.
//   - As behind a load balancer and NAT, all brokers advertise one host, and their connections come from another one.
//   - The daemons have only the file of the getting-started guide.
//   - The brokers' temporary directory is noexec and read-only.
//
// Each subtest can run alone.
func TestHardenedCluster(t *testing.T) {
	c := startHardenedCluster(t)
	runStep(t, "connection_limit", c.testConnectionLimit) // It must open the first relayed connections.
	require.NoError(t, c.Relay(t.Context(), true))
	runStep(t, "minimal_config", c.testMinimalConfig)
	runStep(t, "bucket_is_untrusted", c.testBucketIsUntrusted)

	c.configureBrokers(t, setting("num.replica.fetchers", "2"))
	runStep(t, "two_fetchers", c.testTwoFetchers)
	runStep(t, "disruptions", func(t *testing.T) {
		var cases []disruptionCase
		for _, d := range disruption.DaemonsAndBuckets() {
			if fixture.Size(slices.Contains(disruptionsInCI, d.Name), true) {
				cases = append(cases, sharedCase(d))
			}
		}
		c.runDisruptions(t, cases...)
	})
	runStep(t, "eight_fetchers", c.testEightFetchers)
	runStep(t, "pointers_never_reach_clients", c.testPointersNeverReachClients) // It uninstalls broker 3's agent.
	runStep(t, "accounting_needs_describe", c.testAccountingNeedsDescribe)
	c.checkReplication(t)
}

// hardenedCluster selects all topics for the relay, which is initially disabled.
type hardenedCluster struct {
	cluster
	ca *testca.CA
}

func startHardenedCluster(t *testing.T) hardenedCluster {
	const mechanism = "SCRAM-SHA-512"
	ca := testca.New(t)
	brokers := fixture.Security{CA: ca, Mechanism: mechanism}.Kafka(t)
	brokers.Version = mixedUnlessSelected()
	brokers.Format = append(brokers.Format, "--add-scram", fmt.Sprintf("%s=[name=%s,password=%s]", mechanism, reader, readerPassword))
	maps.Copy(withShortCooldown(brokers.Properties), map[string]string{
		"authorizer.class.name":  "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users":            "User:" + fixture.User + ";User:ANONYMOUS", // The controller listener is PLAINTEXT.
		"replica.selector.class": "org.apache.kafka.common.replica.RackAwareReplicaSelector",

		"share.coordinator.state.topic.num.partitions": "1",
	})
	// The certificate is for loopback addresses.
	brokers.Properties["ssl.endpoint.identification.algorithm"] = ""
	brokers.ClientTLS.InsecureSkipVerify = true
	c := startCluster(t, testbed.Config{
		Namespaces: true, NAT: true, Minimal: true, Kafka: brokers, Upload: backedUpTopic,
		RelayAll: true, FreeRequests: true, // The load is below the break-even volume.
	})
	require.NoError(t, disruption.CreateMeshTopic(t.Context(), c.Testbed))
	return hardenedCluster{cluster: c, ca: ca}
}

// produceOnAllLeaders creates a topic with eight partitions per leader, and starts an acks=all load on it.
func (c hardenedCluster) produceOnAllLeaders(t *testing.T, topic string) workload {
	partitions := 8 * len(c.Zones)
	require.NoError(t, c.CreateTopic(t.Context(), topic, partitions, nil))
	c.deleteOnCleanup(t, topic)
	return c.produce(t, load.SteadyConfig{Topic: topic, Partitions: partitions, Producers: 6, Rate: 120, Bytes: 4 << 10})
}

// awaitFetchers waits until every broker has the given number of relayed fetchers for every other one.
func (c hardenedCluster) awaitFetchers(t *testing.T, fetchers int) {
	t.Helper()
	for _, z := range c.Zones {
		c.awaitPeers(t, z, fmt.Sprintf("%d fetchers are relayed", fetchers), func(p *walbridgev1.RelayPeer) bool {
			return int(p.GetFetchers()) == fetchers
		})
	}
}

// resizeFetcherPool sets num.replica.fetchers, which Kafka allows to double at most, and waits for the effect. The
// cluster must have load, see testTwoFetchers.
func (c hardenedCluster) resizeFetcherPool(t *testing.T, fetchers int) {
	t.Helper()
	c.configureBrokers(t, setting("num.replica.fetchers", strconv.Itoa(fetchers)))
	c.awaitFetchers(t, fetchers)
}

// testConnectionLimit enables the relay under load. It must need only one more connection per fetcher.
func (c hardenedCluster) testConnectionLimit(t *testing.T) {
	const limitKey = "max.connections.per.ip.overrides"
	// Each of two followers has a direct and a relayed fetcher.
	c.configureBrokers(t, setting(limitKey, c.NATSource()+":4"))
	require.NoError(t, c.CreateTopic(t.Context(), "direct", len(c.Zones), map[string]string{topicKey: "false"}))
	c.deleteOnCleanup(t, "direct")
	w := c.produceOnAllLeaders(t, "limited")
	w.awaitAcks(t, 100)
	require.NoError(t, c.SetRelay(t.Context(), true))
	c.awaitFetchers(t, 1)
	c.awaitStored(t, "after enabling the relay")
	w.verify(t)
	require.NoError(t, w.Err())
	c.configureBrokers(t, setting(limitKey, ""))
}

// testMinimalConfig checks that all daemons work with the same five-line file, also after a restart.
func (c hardenedCluster) testMinimalConfig(t *testing.T) {
	file := fixture.ReadFile(t, c.Zones[0].Daemon.ConfigFile())
	require.LessOrEqual(t, strings.Count(file, "\n"), 5, file)
	for _, z := range c.Zones {
		require.Equal(t, file, fixture.ReadFile(t, z.Daemon.ConfigFile()))
	}
	w := c.produceOnAllLeaders(t, "minimal")
	c.awaitIdentifiedDaemons(t, "before a daemon restart")

	restarted := c.Zones[0].Daemon
	require.NoError(t, restarted.Stop(fixture.Deadline(t, time.Minute)))
	require.NoError(t, restarted.Start(t.Context()))
	c.awaitIdentifiedDaemons(t, "after a daemon restart")

	w.verify(t)
	require.NoError(t, w.Err())
}

// awaitIdentifiedDaemons waits until all followers read from the buckets, and each daemon is healthy and has its broker's
// identity. No daemon may listen on a TCP port.
func (c hardenedCluster) awaitIdentifiedDaemons(t *testing.T, phase string) {
	t.Helper()
	c.awaitStored(t, phase)
	for _, z := range c.Zones {
		require.Empty(t, listeningPorts(z.Daemon.PID()))
		fixture.Eventually(t, z.Name+" is healthy "+phase, func(ctx context.Context) error {
			s, err := z.Status(ctx)
			if err != nil || !s.GetHealthy() {
				return errors.Join(err, fmt.Errorf("status: %v", s))
			}
			require.Equal(t, c.Testbed.Cluster.ID, s.GetClusterId())
			require.EqualValues(t, z.Broker.ID, s.GetBrokerId())
			require.Equal(t, z.Name, s.GetLocalZone())
			return nil
		})
	}
}

// listeningPorts returns the local addresses, as in /proc/net/tcp, on which a process listens.
func listeningPorts(pid int) (addresses []string) {
	open := process.Sockets(pid)
	for _, table := range []string{"tcp", "tcp6"} {
		sockets, _ := os.ReadFile(fmt.Sprintf("/proc/%d/net/%s", pid, table)) // IPv6 may be disabled.
		for line := range strings.Lines(string(sockets)) {
			const listen = "0A"
			if f := strings.Fields(line); f[3] == listen && slices.Contains(open, f[9]) {
				addresses = append(addresses, f[1])
			}
		}
	}
	return addresses
}

// testTwoFetchers checks that both fetchers of a resized pool use the buckets. It needs load, because the agent relays a
// partition only once Kafka knows its lag. A resize resets the lag, and if an idle partition stays in the same fetch
// session, Kafka learns its lag again only from its next record.
func (c hardenedCluster) testTwoFetchers(t *testing.T) {
	w := c.produceOnAllLeaders(t, "resized")
	c.awaitFetchers(t, 2)
	c.awaitStored(t, "with two fetchers")
	w.verify(t)
	require.NoError(t, w.Err())
}

// testEightFetchers checks that all fetchers of a large pool use the buckets. The pool has two fetchers before. On Kafka
// 3.9 with TLS, a resize takes the locks that the agent needs to create and close fetchers.
func (c hardenedCluster) testEightFetchers(t *testing.T) {
	w := c.produceOnAllLeaders(t, "wide")
	c.resizeFetcherPool(t, 4)
	c.resizeFetcherPool(t, 8)
	c.awaitStored(t, "with eight fetchers")
	w.verify(t)
	require.NoError(t, w.Err())
}

// testAccountingNeedsDescribe checks that access to all topics does not reveal the traffic of other clients.
func (c hardenedCluster) testAccountingNeedsDescribe(t *testing.T) {
	c.allowReader(t, kadm.NewACLs().Topics("*").Operations(kadm.OpAll))
	admin := c.connect(t, fixture.User, fixture.Password)
	require.NotNil(t, queryAccount(t, admin.Broker(1)).GetLedger())
	denied := queryAccount(t, c.connect(t, reader, readerPassword).Broker(1))
	require.True(t, proto.Equal(&walbridgev1.AgentResponse{Denied: true}, denied), "%.200v", denied)
}

// queryAccount requests the traffic accounting from a broker's agent.
func queryAccount(t *testing.T, broker kmsg.Requestor) *walbridgev1.AgentResponse {
	t.Helper()
	field, err := proto.Marshal(&walbridgev1.AgentRequest{Ledger: true})
	require.NoError(t, err)
	request := kmsg.NewPtrDescribeClusterRequest()
	request.UnknownTags.Set(tag, field)
	account := &walbridgev1.AgentResponse{}
	fixture.Eventually(t, "the agent has built its account", func(context.Context) error {
		response, requestErr := request.RequestWith(t.Context(), broker)
		require.NoError(t, requestErr)
		response.UnknownTags.Each(func(_ uint32, value []byte) { require.NoError(t, proto.Unmarshal(value, account)) })
		return fixture.ErrorUnless(!account.GetPending(), "it is pending")
	})
	return account
}

// allowReader grants the ACLs, whose resource names are literal, to reader.
func (c hardenedCluster) allowReader(t *testing.T, acls *kadm.ACLBuilder) {
	t.Helper()
	results, err := c.Admin().CreateACLs(t.Context(), acls.Allow("User:"+reader).ResourcePatternType(kadm.ACLPatternLiteral))
	require.NoError(t, err)
	for _, result := range results {
		require.NoError(t, result.Err)
	}
}

// connect returns a client of the user, and closes it when the test ends.
func (c hardenedCluster) connect(t *testing.T, user, password string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	defaults := []kgo.Opt{
		kgo.SeedBrokers(c.Testbed.Cluster.Addresses()...),
		kgo.Dialer(c.Dial),
		kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism()),
	}
	client, err := kgo.NewClient(append(defaults, opts...)...)
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return client
}
