//go:build integration && release

package packaging_test

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/internal/sleep"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// guideTopic is the topic that the guide relays. Broker N is the preferred leader of its partition N.
const guideTopic = "clicks"

// TestKubernetesSteps runs the commands of docs/guides/kubernetes.md on the StatefulSet example, with a producer that never stops.
// The cluster has three nodes, and enforces the Pod Security Standard "restricted". testdata/kubernetes/adapt has the test's
// changes to the manifests.
func TestKubernetesSteps(t *testing.T) {
	g := startGuide(t)
	const inventory = `kubectl get statefulset/kafka --output 'jsonpath={.spec.template}'
kubectl get deployments,jobs,services,configmaps,serviceaccounts,clusterroles,clusterrolebindings --output name`
	stock := g.Run(t, inventory)
	// The load is low, but each record is large enough to be worth storing.
	producer, err := load.StartSteady(load.SteadyConfig{
		Client: g.clientOptions(), Topic: guideTopic, Partitions: 3, Rate: 9, Bytes: 128 << 10, Pipelined: true,
	})
	require.NoError(t, err)
	defer producer.Close()

	assert.Regexp(t, `costs [a-z ]+ \$[1-9]`, g.follow(t, "1. See the bill"))
	assert.Regexp(t, `(?s)<!DOCTYPE.*<td>`+guideTopic+`.*</html>`, g.Run(t, g.prelude+"cat bill.html"))
	assert.Regexp(t, `relay +runs`, g.follow(t, "Upgrade Kafka"))
	g.followWithRestart(t, "Load the agent")
	g.testSelector(t)
	g.testRelay(t)
	zonesLog := g.Run(t, "kubectl logs deployment/walbridge-zones")
	assert.Equal(t, 2, strings.Count(zonesLog, "updated walbridge.subnets"), "one write for each zone of the clients:\n%s", zonesLog)
	g.followWithRestart(t, "Remove the agent")
	g.follow(t, "Undo step 1")

	assert.Empty(t, g.sections, "sections that the test has not followed")
	assert.Equal(t, stock, g.Run(t, inventory))
	defaults, err := g.admin.DescribeBrokerConfigs(t.Context())
	require.NoError(t, err)
	for _, config := range defaults[0].Configs {
		assert.NotRegexp(t, `^(walbridge|remote)\.`, config.Key)
	}
	require.NoError(t, producer.Stop(fixture.Deadline(t, time.Minute)))
	require.NoError(t, producer.Verify(fixture.Deadline(t, 2*time.Minute)))
	require.NoError(t, producer.Err())
	// Without the example's minReadySeconds, stale DNS entries stall producers for 10 s or more.
	t.Logf("all %d acknowledged records are in the log; the highest latency was %v", producer.Acked(), producer.MaxLatency(time.Time{}))
}

// testSelector moves a consumer's address to another zone, as when a new node inherits a pod CIDR.
func (g *guide) testSelector(t *testing.T) {
	brokers, err := g.admin.ListBrokers(t.Context())
	require.NoError(t, err)
	leaders := [3]int32{0, 1, 2}
	consumer := g.startConsumer(t)
	defer consumer.Close()

	g.replaceClientNode(t, *brokers[0].Rack)
	g.follow(t, "Map the pods to zones")
	consumer.awaitSources(t, leaders)
	g.follow(t, "Enable the selector")
	consumer.awaitSources(t, [3]int32{0, 0, 0})
	g.replaceClientNode(t, *brokers[1].Rack)
	consumer.awaitSources(t, [3]int32{1, 1, 1})
	g.follow(t, "Undo step 2")
	consumer.awaitSources(t, leaders)
}

func (g *guide) testRelay(t *testing.T) {
	buckets := g.startBuckets(t)
	g.followWithRestart(t, "Add the daemon")
	g.awaitRelayedFlows(t, 0)
	g.follow(t, "Enable the relay")
	g.awaitRelayedFlows(t, 6)
	for _, bucket := range buckets {
		assert.Positive(t, bucket.Bytes(s3test.GetObject), "bytes read from %s", bucket.Bucket())
	}
	g.follow(t, "Undo step 3")
	g.awaitRelayedFlows(t, 0)
	g.followWithRestart(t, "Remove the daemon")
}

// guide follows the Kubernetes guide.
type guide struct {
	kubernetes
	admin *kadm.Client
	// prelude is the script that prepares the reader's shell.
	prelude string
	// sections has the scripts that have not run yet, by heading.
	sections map[string]string
	// pods has the IDs of the brokers' pods since the last intended restart.
	pods []string
}

// readGuide starts Kubernetes, and reads the guide's commands.
func readGuide(t *testing.T) *guide {
	g := &guide{kubernetes: startKubernetes(t), sections: map[string]string{}}
	page := fixture.ReadFile(t, fixture.RepoPath(t, "docs/guides/kubernetes.md"))
	for _, section := range regexp.MustCompile(`(?m)^##+ `).Split(page, -1) {
		heading, text, _ := strings.Cut(section, "\n")
		for _, block := range shellBlock.FindAllStringSubmatch(text, -1) {
			g.sections[heading] += block[2]
		}
	}
	g.prelude = "cd /shared\n" + g.sections["Prepare"]
	delete(g.sections, "Prepare")
	return g
}

// connect returns a client of the running brokers, and sets g.admin.
func (g *guide) connect(t *testing.T) *kgo.Client {
	client, err := kgo.NewClient(append(g.clientOptions(), kgo.MetadataMinAge(100*time.Millisecond))...)
	require.NoError(t, err)
	t.Cleanup(client.Close)
	g.admin = kadm.NewClient(client)
	return client
}

// startGuide returns once the example cluster runs without Walbridge, and has guideTopic.
func startGuide(t *testing.T) *guide {
	g := readGuide(t)
	delete(g.sections, restoreSection)
	delete(g.sections, replaySection)
	g.runSection(t, "Create an example cluster")
	g.pods = g.brokerPods(t)
	client := g.connect(t)
	configs := map[string]string{"min.insync.replicas": "2"}
	require.NoError(t, kafka.CreateTopic(t.Context(), client, guideTopic, configs, []int32{0, 1, 2}, []int32{1, 2, 0}, []int32{2, 0, 1}))
	return g
}

func (g *guide) runSection(t *testing.T, heading string) (output string) {
	t.Helper()
	require.Contains(t, g.sections, heading)
	start := time.Now()
	output = g.Run(t, g.prelude+g.sections[heading])
	delete(g.sections, heading)
	t.Logf("%q took %v:\n%s", heading, time.Since(start).Round(time.Second), output)
	return output
}

// follow runs a section that must not restart any broker.
func (g *guide) follow(t *testing.T, heading string) (output string) {
	t.Helper()
	output = g.runSection(t, heading)
	require.Equal(t, g.pods, g.brokerPods(t), "a broker has restarted")
	return output
}

// followWithRestart runs a section that replaces every broker's pod, and then restores the preferred leaders.
func (g *guide) followWithRestart(t *testing.T, heading string) {
	t.Helper()
	before := g.pods
	require.Equal(t, before, g.brokerPods(t), "a broker has restarted")
	g.Run(t, "cp --archive --link /shared/log '/shared/log before "+heading+"'") // A kubelet deletes a pod's logs with it.
	g.runSection(t, heading)
	g.Run(t, "kubectl wait statefulset/kafka --for 'jsonpath={.status.availableReplicas}=3' --timeout 2m")
	g.pods = g.brokerPods(t)
	require.False(t, slices.ContainsFunc(g.pods, func(pod string) bool { return slices.Contains(before, pod) }), "a pod was not replaced")

	require.NoError(t, testbed.AwaitInSync(t.Context(), g.admin, guideTopic))
	var partitions kadm.TopicsSet
	partitions.Add(guideTopic, 0, 1, 2)
	_, err := g.admin.ElectLeaders(t.Context(), kadm.ElectPreferredReplica, partitions)
	require.NoError(t, err)
}

// awaitRelayedFlows waits until `walbridge status` succeeds, and shows this many of the six pairs of brokers as relayed.
func (g *guide) awaitRelayedFlows(t *testing.T, want int) {
	t.Helper()
	fixture.Eventually(t, "the status shows the relayed flows", func(ctx context.Context) error {
		_ = sleep.For(ctx, 2*time.Second) // kubectl takes CPU time from the brokers.
		out, err := g.Try(ctx, g.prelude+"in_cluster status --cluster --output json 2>/dev/null")
		if err != nil {
			return err
		}
		var status walbridgev1.GetStatusResponse
		require.NoError(t, protojson.Unmarshal([]byte(out), &status), out)
		health, relayed := status.GetRelay().GetHealth(), 0
		for _, flow := range health.GetFlows() {
			if flow.GetTraffic().GetAvoidedRatio() > 0.8 {
				relayed++
			}
		}
		return fixture.ErrorUnless(relayed == want, "%d flows are relayed, want %d: %v", relayed, want, health)
	})
}

// tracedConsumer is a consumer without a rack that records from which brokers it reads.
type tracedConsumer struct {
	*kgo.Client
	mu sync.Mutex
	// sources has the broker of each partition's latest batch.
	sources [3]int32
}

func (g *guide) startConsumer(t *testing.T) *tracedConsumer {
	c := &tracedConsumer{sources: [3]int32{-1, -1, -1}}
	var err error
	c.Client, err = kgo.NewClient(append(g.clientOptions(),
		kgo.ConsumeTopics(guideTopic), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()), kgo.WithHooks(c),
		kgo.SoftwareNameAndVersion("apache-kafka-java", kafka.Newest), // The selector does not redirect franz-go by its address.
	)...)
	require.NoError(t, err)
	go func() {
		for !c.PollFetches(context.Background()).IsClientClosed() {
			continue
		}
	}()
	return c
}

// OnFetchBatchRead implements [kgo.HookFetchBatchRead].
func (c *tracedConsumer) OnFetchBatchRead(broker kgo.BrokerMetadata, _ string, partition int32, _ kgo.FetchBatchMetrics) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sources[partition] = broker.NodeID
}

func (c *tracedConsumer) awaitSources(t *testing.T, want [3]int32) {
	t.Helper()
	fixture.Eventually(t, "the consumer reads from the expected brokers", func(context.Context) error {
		c.mu.Lock()
		defer c.mu.Unlock()
		return fixture.ErrorUnless(c.sources == want, "it reads from %v, want %v", c.sources, want)
	})
}
