//go:build integration && release

package relay_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/client/agentclient"
	"github.com/walbridge/walbridge/command/recovery"
	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// omittedFranzGoTests has the reason for each of franz-go's tests that does not run.
var omittedFranzGoTests = map[string]string{
	"TestIssue523": "it deletes a topic",
}

// omittedLibrdkafkaTests has the reason for each number of librdkafka's tests that does not run.
var omittedLibrdkafkaTests = map[string]string{
	"0041": "it is slow",
	"0045": "it creates hundreds of partitions at once, and the other tests time out until the brokers have created the logs",
	"0055": "it allows 24 ms for an ack, which is less than a write to the buckets takes",
	"0077": "it is slow",
	"0081": "its DeleteRecords has a timeout of 0, which fails with three replicas on stock Kafka too",
	"0098": "it is slow",
	"0139": "it starts its own mock cluster",
	"0150": "it starts its own mock cluster",
}

// firstShareConsumerTest is the first of the tests of librdkafka's share consumer, which do not run either: they take minutes
// each. franz-go's tests cover share groups.
const firstShareConsumerTest = "0170"

// fullLibrdkafkaTests would test nothing in the quick mode, in which the others run.
var fullLibrdkafkaTests = strings.Fields("0018 0019 0026 0050 0061 0082 0089 0102 0122 0132")

// testFranzGoTests runs the tests of franz-go's client. They delete their topics, which would leave nothing to check at the end,
// so the brokers reject deletions.
func testFranzGoTests(t *testing.T) {
	const pkg = "github.com/twmb/franz-go/pkg/kgo"
	binary := filepath.Join(t.TempDir(), "kgo.test")
	fixture.Run(t, "go", "test", "-c", "-vet=off", "-o", binary, pkg)
	c := startWithEveryFeature(t, map[string]string{
		"delete.topic.enable": "false", "min.insync.replicas": "2", "walbridge.selector.libraries": "kgo",
	})
	omitted := strings.Join(slices.Collect(maps.Keys(omittedFranzGoTests)), "|")
	cmd := exec.CommandContext(fixture.Deadline(t, 30*time.Minute), binary, "-test.v", "-test.parallel=2", "-test.skip=^("+omitted+")$")
	cmd.Dir = strings.TrimSpace(fixture.Run(t, "go", "list", "-f", "{{.Dir}}", pkg)) // A test reads the sources.
	cmd.Env = append(os.Environ(), "KGO_SEEDS="+c.bootstrapServers(), "KGO_TEST_RF=3", "KGO_TEST_RECORDS=10000")
	out, err := cmd.CombinedOutput()
	require.NoError(t, os.WriteFile(filepath.Join(c.Dir, "franz-go.log"), out, 0o644))
	find := func(pattern string) []string { return regexp.MustCompile(pattern).FindAllString(string(out), -1) }
	assert.NoError(t, err, "see franz-go.log: %q", find(`--- FAIL: .*`))
	t.Logf("%d tests passed, and these skipped themselves: %q", len(find(`(?m)^--- PASS: `)), find(`--- SKIP: \S+`))
	assert.Len(t, find(`--- PASS: (TestGroupETL|TestTxnEtl) `), 2)
	c.checkEveryFeature(t)
}

// testLibrdkafkaTests runs those of librdkafka's tests that need a broker. The brokers have the settings of librdkafka's own
// default scenario.
func testLibrdkafkaTests(t *testing.T) {
	const parallelTests = 6 // They mostly wait.
	installed, err := artifact.Install(t.Context(), "librdkafka-tests")
	require.NoError(t, err)
	sources, err := filepath.Glob(filepath.Join(installed, "tests", "0???-*.c*"))
	require.NoError(t, err)
	kafkaHome := writeKafkaScripts(t)
	properties := fixture.AuthorizerProperties()
	maps.Copy(properties, map[string]string{
		"auto.create.topics.enable": "true", "num.partitions": "4", "default.replication.factor": "3",
		"group.initial.rebalance.delay.ms": "3000", // It is Kafka's default. The tests expect new consumers to join in one rebalance.
	})
	c := startWithEveryFeature(t, properties)
	config := fixture.TempFile(t, "bootstrap.servers="+c.bootstrapServers()+"\n")
	env := []string{
		"KAFKA_PATH=" + kafkaHome, "BROKERS=" + c.bootstrapServers(), "RDKAFKA_TEST_CONF=" + config,
		"TEST_KAFKA_VERSION=" + c.Zones[0].Broker.Version,
	}

	// Each number gets its own process, because a timeout ends the runner.
	var passed atomic.Int64
	var group errgroup.Group
	group.SetLimit(parallelTests)
	for _, source := range sources {
		number, _, _ := strings.Cut(filepath.Base(source), "-")
		if omittedLibrdkafkaTests[number] != "" || number >= firstShareConsumerTest {
			continue
		}
		group.Go(func() error {
			t.Run(number, func(t *testing.T) { passed.Add(c.runLibrdkafkaTests(t, installed, number, env)) })
			return nil
		})
	}
	require.NoError(t, group.Wait())
	t.Logf("%d tests passed", passed.Load())
	assert.Positive(t, passed.Load())
	c.checkEveryFeature(t)
}

// runLibrdkafkaTests runs the tests that have a number and need a broker, and returns how many have passed.
func (c cluster) runLibrdkafkaTests(t *testing.T, installed, number string, env []string) int64 {
	const withoutLocalTests, quickMode = "-L", "-Q"
	args := []string{withoutLocalTests}
	if !slices.Contains(fullLibrdkafkaTests, number) {
		args = append(args, quickMode)
	}
	spec := process.Spec{
		Name: "test " + number, Path: filepath.Join(installed, "tests", "test-runner"), Args: args,
		Env: append(slices.Clone(env), "TESTS="+number), Dir: c.Dir, Log: filepath.Join(c.Dir, "librdkafka-"+number+".log"),
	}
	require.NoError(t, process.Run(fixture.Deadline(t, 15*time.Minute), spec))
	out := fixture.ReadFile(t, spec.Log)
	for _, skip := range regexp.MustCompile(`\[(\d{4}_\w+).*SKIPPING TEST: (.*)`).FindAllStringSubmatch(out, -1) {
		if !strings.Contains(skip[2], "negative test flags") { // Those are the local tests.
			t.Logf("%s skipped itself: %s", skip[1], skip[2])
		}
	}
	return int64(len(regexp.MustCompile(`= Test \w+ PASSED =`).FindAllString(out, -1)))
}

// writeKafkaScripts returns a directory whose bin has those of Kafka's scripts that librdkafka's tests run.
func writeKafkaScripts(t *testing.T) (home string) {
	upstream, err := artifact.Install(t.Context(), "upstream")
	require.NoError(t, err)
	home = t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(home, "bin"), 0o755))
	for name, class := range map[string]string{"kafka-topics.sh": "TopicCommand", "kafka-acls.sh": "AclCommand"} {
		script := fmt.Sprintf("#!/bin/sh\nexec java -XX:TieredStopAtLevel=1 -cp '%s/libs/*' org.apache.kafka.tools.%s \"$@\"\n", upstream, class)
		require.NoError(t, os.WriteFile(filepath.Join(home, "bin", name), []byte(script), 0o755))
	}
	return home
}

// startWithEveryFeature starts a cluster in which every topic has the relay, the synchronous backup and the selector. All clients
// are in the second zone.
func startWithEveryFeature(t *testing.T, properties map[string]string) cluster {
	maps.Copy(properties, map[string]string{
		relayKey: "true", "walbridge.backup.sync.topics": ".*", selectorKey: "true", subnetsKey: "127.0.0.0/8=" + testbed.ZoneName(1),
		"share.coordinator.state.topic.num.partitions": "2",
	})
	return startCluster(t, testbed.Config{
		RelayAll: true, FreeRequests: true, NoProxies: true, Kafka: kafka.Config{Heap: "1g", Properties: withShortCooldown(properties)},
	})
}

// checkEveryFeature checks that a suite has used each feature, and that the replicas and the backup are intact.
func (c cluster) checkEveryFeature(t *testing.T) {
	end := time.Now()
	c.checkFeatureTraffic(t)
	topics := c.uncompactedTopics(t)
	var size int64
	for _, topic := range topics {
		topicSize, err := c.CompareReplicas(t.Context(), topic)
		require.NoError(t, err)
		size += topicSize
	}
	t.Logf("the replicas of %d topics are identical, with %d bytes", len(topics), size)
	assert.Positive(t, size)

	// verify judges a topic as of its latest pin, so the pins must be newer than the suite's last record.
	daemon := c.Zones[0].Daemon
	fixture.Eventually(t, "each topic has a current pin", func(ctx context.Context) error {
		out, err := daemon.Run(ctx, "backup", "list", "--output", "json")
		var listing recovery.Listing
		if err = errors.Join(err, json.Unmarshal(out, &listing)); err != nil {
			return err
		}
		stale := slices.DeleteFunc(slices.Clone(topics), func(topic string) bool {
			return slices.ContainsFunc(listing.Topics, func(l recovery.ListedTopic) bool { return l.Topic == topic && l.EvidenceTime.After(end) })
		})
		return fixture.ErrorUnless(len(stale) == 0, "these have none: %v", stale)
	})
	out, err := daemon.Run(fixture.Deadline(t, 10*time.Minute), "backup", "verify", "--read-data")
	require.NoError(t, err, "%s", out)
	t.Log(regexp.MustCompile(`OK: .* complete`).FindString(string(out)))
	c.checkReplication(t)
}

// checkFeatureTraffic checks that followers have read records from the buckets, that consumers have read records from followers,
// and that each broker has synchronous partitions.
func (c cluster) checkFeatureTraffic(t *testing.T) {
	client, err := kgo.NewClient(c.Client()...)
	require.NoError(t, err)
	defer client.Close()
	var replicated, stored, fromFollowers uint64
	for _, z := range c.Zones {
		id := z.Daemon.BrokerID()
		for _, total := range agentclient.PollAccounts(t.Context(), client, []int32{id}).Accounts[id].GetTotals() {
			counters := total.GetCounters()
			if total.GetDirection() == walbridgev1.Direction_DIRECTION_REPLICATE {
				replicated += counters.GetBytes() + counters.GetAvoidedBytes()
				stored += counters.GetAvoidedBytes()
			}
			if total.GetDirection() == walbridgev1.Direction_DIRECTION_CONSUME {
				fromFollowers += counters.GetAvoidedBytes()
			}
		}
		status, err := z.Status(t.Context())
		require.NoError(t, err)
		assert.NotEmpty(t, status.GetAgent().GetReport().GetSyncPartitions(), "the synchronous partitions in %s", z.Name)
	}
	t.Logf("%d of %d replicated bytes went through the buckets, and consumers read %d bytes from followers", stored, replicated, fromFollowers)
	assert.Positive(t, stored, "the bytes through the buckets")
	assert.Positive(t, fromFollowers, "the bytes from followers")
}

// uncompactedTopics returns the topics whose replicas must be identical. Those of the others differ on stock Kafka too.
func (c cluster) uncompactedTopics(t *testing.T) (names []string) {
	topics, err := c.Admin().ListTopics(t.Context())
	require.NoError(t, err)
	configs, err := c.Admin().DescribeTopicConfigs(t.Context(), topics.Names()...)
	require.NoError(t, err)
	isCompaction := func(setting kadm.Config) bool {
		return setting.Key == "cleanup.policy" && strings.Contains(setting.MaybeValue(), "compact")
	}
	for _, topic := range configs {
		require.NoError(t, topic.Err, topic.Name)
		if !slices.ContainsFunc(topic.Configs, isCompaction) {
			names = append(names, topic.Name)
		}
	}
	return names
}
