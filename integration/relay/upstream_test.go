//go:build integration

package relay_test

import (
	"context"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/integration/harness/upload"
)

// The classes of Kafka's own tests. docs/reference/guarantees.md lists those that are left out.
var (
	quickKafkaTests = strings.Fields(`server.DelayedFetchTest server.ReplicaManagerQuotasTest server.IsrExpirationTest
		server.AbstractFetcherThreadTest server.ConfigAdminManagerTest server.ControllerConfigurationValidatorTest`)
	slowKafkaTests = strings.Fields(`cluster.PartitionTest cluster.PartitionLockTest server.ReplicaManagerTest
		server.ReplicaManagerConcurrencyTest server.ReplicaFetcherThreadTest
		server.AbstractFetcherManagerTest server.HighwatermarkPersistenceTest server.epoch.LeaderEpochIntegrationTest
		server.epoch.OffsetsForLeaderEpochTest server.FetchRequestTest server.FetchRequestMaxBytesTest
		server.FetchFromFollowerIntegrationTest server.ReplicationQuotasTest server.RequestQuotaTest api.ClientIdQuotaTest
		network.ConnectionQuotasTest network.DynamicConnectionQuotaTest network.SocketServerTest
		server.DynamicBrokerConfigTest`)
)

// TestUpstreamSuites runs other projects' tests, unmodified.
func TestUpstreamSuites(t *testing.T) {
	dir, err := artifact.Install(t.Context(), "upstream")
	require.NoError(t, err)
	libs := filepath.Join(dir, "libs", "*")
	t.Run("relayed", func(t *testing.T) {
		franz := filepath.Join(t.TempDir(), "kgo.test")
		fixture.Run(t, "go", "test", "-c", "-vet=off", "-o", franz, "github.com/twmb/franz-go/pkg/kgo")
		c := startCluster(t, testbed.Config{RelayAll: true, FreeRequests: true, NoProxies: true, Kafka: kafka.Config{
			Properties: withShortCooldown(map[string]string{relayKey: "true", "min.insync.replicas": "2"}),
		}})
		for _, test := range []string{"TestGroupETL", "TestTxnEtl"} {
			t.Run("franz-go "+test, func(t *testing.T) { c.testFranzGo(t, franz, test) })
		}
		c.checkReplication(t)
		t.Run("Kafka's tools", func(t *testing.T) { c.testKafkaTools(t, libs) })
	})
	t.Run("Kafka's tests", func(t *testing.T) { testKafkaTests(t, libs) })
}

// storedBytes returns the bytes that followers have fetched through a bucket since the daemons started.
func (c cluster) storedBytes(t *testing.T) (sum uint64) {
	for _, z := range c.Zones {
		for _, p := range relayStatus(t, z).GetPeers() {
			sum += p.GetStoredBytes()
		}
	}
	return sum
}

func (c cluster) testFranzGo(t *testing.T, binary, test string) {
	records, before := byTier(2_000, 50_000), c.storedBytes(t)
	cmd := exec.CommandContext(fixture.Deadline(t, byTier(5*time.Minute, 30*time.Minute)), binary, "-test.v", "-test.parallel=2",
		// Each subtest that is filtered out leaks one of the suite's four slots.
		"-test.run=^"+test+"$"+byTier("/^cooperative-sticky$", ""))
	cmd.Env = append(os.Environ(), "KGO_SEEDS="+c.bootstrapServers(), "KGO_TEST_RF=3", "KGO_TEST_RECORDS="+strconv.Itoa(records))
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	passed, stored := strings.Count(string(out), "--- PASS: "+test+"/"), c.storedBytes(t)-before
	t.Logf("%d subtests passed, and %d bytes went through the buckets", passed, stored)
	require.Positive(t, passed, "%s", out)
	require.Greater(t, stored, uint64(records))
}

// toolEvent is a line of output of VerifiableProducer or VerifiableConsumer.
type toolEvent struct {
	Value  string
	Offset int64
}

// testKafkaTools runs the clients of Kafka's system tests, and makes the same checks: the consumer gets every
// acknowledged record, and the copier's output has each one once, in order.
func (c cluster) testKafkaTools(t *testing.T, libs string) {
	const input, output = "input", "output"
	records := byTier(3_000, 20_000)
	c.createTopic(t, input, 1, nil)
	c.createTopic(t, output, 1, nil)
	start := func(tool string, args ...string) *process.Process {
		p, err := process.Start(process.Spec{Name: tool, Path: "java", Log: filepath.Join(c.Dir, tool+".log"), Args: slices.Concat(
			[]string{"-Xmx256m", "-XX:TieredStopAtLevel=1", "-cp", libs, "org.apache.kafka.tools." + tool}, args)})
		require.NoError(t, err)
		t.Cleanup(p.Kill)
		return p
	}
	events := func(tool, name string) map[toolEvent]bool {
		found := map[toolEvent]bool{}
		for line := range strings.Lines(fixture.ReadFile(t, filepath.Join(c.Dir, tool+".log"))) {
			if e := (toolEvent{}); strings.Contains(line, `"name":"`+name+`"`) && json.Unmarshal([]byte(line), &e) == nil {
				found[e] = true
			}
		}
		return found
	}

	consumer := start("VerifiableConsumer", "--bootstrap-server", c.bootstrapServers(), "--topic", input, "--group-id", "verify", "--verbose")
	c.killWhileRunning(t, input, start("VerifiableProducer", "--bootstrap-server", c.bootstrapServers(), "--topic", input,
		"--max-messages", strconv.Itoa(records), "--throughput", "200",
		"--command-config", fixture.TempFile(t, "retries=2147483647\nenable.idempotence=true\n"))) // The client's defaults.
	acked := events("VerifiableProducer", "producer_send_success")
	require.Len(t, acked, records)
	require.NoError(t, consumer.Await(fixture.Deadline(t, 2*time.Minute), "the consumer has every record", func(context.Context) error {
		return fixture.ErrorUnless(assert.ObjectsAreEqual(acked, events("VerifiableConsumer", "record_data")), "its records differ")
	}))
	consumer.Kill()

	require.NoError(t, c.AwaitInSync(t.Context(), output)) // The kills have moved its leader.
	c.killWhileRunning(t, output, start("TransactionalMessageCopier", "--broker-list", c.bootstrapServers(),
		"--input-topic", input, "--input-partition", "0", "--output-topic", output, "--transactional-id", "copier",
		"--consumer-group", "copier", "--transaction-size", "30", "--enable-random-aborts"))
	fixture.Eventually(t, "the output equals the input", func(context.Context) error {
		return fixture.ErrorUnless(slices.Equal(c.readCommitted(t, input), c.readCommitted(t, output)), "it differs")
	})
	c.compareReplicas(t, input)
	c.compareReplicas(t, output)
}

// killWhileRunning kills the daemon and the broker of a topic's leader several times, each once its records pass
// through a bucket, and waits until the tool has exited.
func (c cluster) killWhileRunning(t *testing.T, topic string, tool *process.Process) {
	ctx, leader, kills := fixture.Deadline(t, 15*time.Minute), c.Zones[leaderZone], 0
	for ; kills < byTier(2, 20); kills++ {
		stored := c.countStoredBytes(t, topic)
		fixture.Eventually(t, topic+" is relayed", func(context.Context) error {
			return fixture.ErrorUnless(stored() > 0 || tool.ExitErr() != nil, "%v", relayStatus(t, leader))
		})
		if tool.ExitErr() != nil {
			break
		}
		leader.Daemon.Kill()
		time.Sleep(time.Second)
		leader.Broker.Kill()
		require.NoError(t, leader.Daemon.Start(ctx))
		require.NoError(t, leader.Broker.Start(ctx))
		require.NoError(t, c.AwaitInSync(ctx, topic))
	}
	require.NoError(t, tool.Wait(ctx))
	t.Logf("%s: %d kills of the daemon and the broker", topic, kills)
	require.Positive(t, kills, "the records of %s passed through a bucket", topic)
}

// testKafkaTests runs Kafka's tests with all of the agent's hooks, and without the agent. Each runs its brokers in one
// JVM without daemons, so nothing is relayed.
func testKafkaTests(t *testing.T, libs string) {
	agent, err := upload.AgentOption()
	require.NoError(t, err)
	dir := socketdir.New(t)
	run := func(name string, options ...string) (results map[string]string) {
		args := append(options, "-Xmx2g", "-Xss4m", "-XX:TieredStopAtLevel=1", "-Djava.io.tmpdir="+dir, "-Djunit.jupiter.testinstance.lifecycle.default=per_method",
			"-cp", libs, "org.junit.platform.console.ConsoleLauncher", "execute", "--reports-dir", filepath.Join(dir, name),
			`--exclude-methodname=.*#shouldBootstrapTwoBrokersWithFollowerThrottle`) // KAFKA-18536
		for _, class := range byTier(quickKafkaTests, slices.Concat(quickKafkaTests, slowKafkaTests)) {
			args = append(args, "--select-class=kafka."+class)
		}
		exit := process.Run(fixture.Deadline(t, time.Hour), process.Spec{Name: name, Path: "java", Args: args, Log: filepath.Join(dir, name+".log")})
		var report struct {
			Cases []struct {
				Class    string `xml:"classname,attr"`
				Name     string `xml:"name,attr"`
				Children []struct {
					XMLName xml.Name
				} `xml:",any"`
			} `xml:"testcase"`
		}
		content, readErr := os.ReadFile(filepath.Join(dir, name, "TEST-junit-jupiter.xml"))
		require.NoError(t, readErr, "%v", exit)
		require.NoError(t, xml.Unmarshal(content, &report))
		results = map[string]string{}
		for _, test := range report.Cases {
			result := "passed"
			for _, child := range test.Children {
				if !strings.HasPrefix(child.XMLName.Local, "system-") {
					result = child.XMLName.Local // failure, error or skipped
				}
			}
			results[test.Class+"."+test.Name] = result
		}
		return results
	}
	classes := filepath.Join(dir, "classes.log")
	stock := run("stock")
	hooked := run("agent", "-javaagent:"+fixture.JavaAgent(t, "AsBroker")+"="+fixture.TempFile(t, "walbridge.durable.acks.enable=true"),
		agent, "-Xlog:class+load:file="+classes+"::filecount=0")
	require.True(t, strings.Contains(fixture.ReadFile(t, classes), "io.walbridge.agent.hook.Weaver"), "the agent was active")
	require.False(t, strings.Contains(fixture.ReadFile(t, filepath.Join(dir, "agent.log")), "cannot instrument"))
	counts := map[string]int{}
	for name, result := range stock {
		counts[fmt.Sprintf("%s without the agent, %s with it", result, hooked[name])]++
		if result != "passed" {
			t.Logf("%s: %s without the agent", name, result)
		} else {
			assert.Equal(t, result, hooked[name], name)
		}
	}
	t.Log(counts)
	require.Greater(t, counts["passed without the agent, passed with it"], len(stock)*9/10)
}
