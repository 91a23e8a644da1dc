//go:build integration && release

package packaging_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/netns"
	"github.com/walbridge/walbridge/integration/harness/sandbox"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

const clusterStatus = "kubectl exec kafka-0 --container walbridge -- /usr/bin/walbridge status --cluster --bootstrap-server localhost:9092"

// The StatefulSet example runs on three nodes, under the Pod Security Standard "restricted".
// testdata/kubernetes/kustomization.yaml lists the test's changes to it.
func TestKubernetes(t *testing.T) {
	const topic, partitions = "events", 3
	k := startKubernetes(t)
	buckets := k.applyExample(t)

	options := []kgo.Opt{kgo.SeedBrokers("kafka.streaming.svc:9092"), kgo.Dialer(k.dial), kgo.AlwaysRetryEOF()}
	client, err := kgo.NewClient(append(options, kgo.MetadataMinAge(100*time.Millisecond))...)
	require.NoError(t, err)
	defer client.Close()
	admin := kadm.NewClient(client)
	// The load is low, but each record is large enough to be worth storing.
	configs := map[string]string{"remote.wal.storage.enable": "true", "min.insync.replicas": "2"}
	require.NoError(t, kafka.CreateTopic(t.Context(), client, topic, configs, []int32{0, 1, 2}, []int32{1, 2, 0}, []int32{2, 0, 1}))
	require.NoError(t, kafka.Configure(t.Context(), admin, []kadm.AlterConfig{kafka.Setting("remote.log.wal.storage.system.enable", "true")}))
	producer, err := load.StartSteady(load.SteadyConfig{
		Client: options, Topic: topic, Partitions: partitions, Rate: 9, Bytes: 128 << 10, Pipelined: true,
	})
	require.NoError(t, err)
	defer producer.Close()
	require.NoError(t, testbed.AwaitInSync(t.Context(), admin, topic))
	k.awaitRelayed(t)
	for _, bucket := range buckets {
		require.Positive(t, bucket.Bytes(s3test.GetObject), "bytes read from %s", bucket.Bucket())
	}
	t.Log(k.Run(t, clusterStatus))

	restarted := time.Now()
	k.restart(t)
	// Without the example's minReadySeconds, stale DNS entries stall producers for 10 s or more.
	t.Logf("highest produce latency during the restart: %v", producer.MaxLatency(restarted))
	require.NoError(t, testbed.AwaitInSync(t.Context(), admin, topic))
	k.awaitRelayed(t)

	require.NoError(t, producer.Stop(fixture.Deadline(t, time.Minute)))
	require.NoError(t, producer.Verify(fixture.Deadline(t, 2*time.Minute)))
	require.NoError(t, producer.Err())
	t.Logf("all %d acknowledged records are in the log", producer.Acked())
	require.Regexp(t, `^[0 ]+$`, k.Run(t, "kubectl get pods --output 'jsonpath={..restartCount}'"), "container restarts")
}

// kubernetes is a running cluster. kubectl works in its sandbox.
type kubernetes struct {
	*sandbox.Sandbox
	// nodes is the network namespace of all nodes and the DNS server.
	nodes *netns.Host
}

func startKubernetes(t *testing.T) kubernetes {
	t.Helper()
	if _, err := os.Stat("/sys/fs/cgroup/memory/memory.limit_in_bytes"); err != nil {
		t.Skip("a kubelet in a sandbox requires the cgroup v1 controllers: boot with systemd.unified_cgroup_hierarchy=0")
	}
	const files = "integration/packaging/testdata/kubernetes"
	programs := conda(t, "kubernetes-server=1.34.3", "kubernetes-node=1.34.3", "kubernetes-client=1.34.3", "coredns=1.8.4")
	java, err := artifact.JDK(25)
	require.NoError(t, err)
	images, dist := prepare(t, files+"/images", filepath.Dir(filepath.Dir(java)), kafka.Newest), t.TempDir()
	buildRelease(t, "image", dist, runtime.GOARCH)

	k := kubernetes{Sandbox: sandbox.Start(t, sandbox.Config{
		Packages: []string{"containerd", "containernetworking-plugins", "etcd-server", "openssl"},
		Init:     []string{"/opt/test/cluster", "/opt/images", "/opt/dist"},
		Mounts: map[string]string{
			programs: "/opt/conda", images: "/opt/images", dist: "/opt/dist",
			fixture.RepoPath(t, files): "/opt/test", fixture.RepoPath(t, "deploy/kubernetes"): "/opt/example",
		},
		CgroupV1: true,
	})}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(k.Try(context.Background(), "kubectl get nodes,pods,events --output wide --request-timeout 20s"))
		}
	})
	k.Run(t, "until test -e /run/ready; do sleep 1; done")
	k.nodes, err = netns.Open(k.HostPath("/proc/1/ns/net"), "10.244.0.1")
	require.NoError(t, err)
	return k
}

// applyExample starts the example's buckets, applies it to the namespace "streaming", and waits until its pods are ready.
func (k kubernetes) applyExample(t *testing.T) (buckets []*s3test.Server) {
	t.Helper()
	config := fixture.ReadFile(t, fixture.RepoPath(t, "deploy/kubernetes/example-statefulset/walbridge.yaml"))
	// A user appends the Terraform module's output instead. The names are those of the nodes' zone labels.
	config += "zones:\n"
	for i, zone := range []string{"us-east-1a", "us-east-1b", "us-east-1c"} {
		listener, err := k.nodes.Listen(0)
		require.NoError(t, err)
		name := fmt.Sprintf("walbridge-111122223333--use1-az%d--x-s3", 4+i)
		bucket, err := s3test.Start(s3test.Options{Listener: listener, Bucket: name, Profile: latency.Express, OnViolation: t.Errorf})
		require.NoError(t, err)
		t.Cleanup(bucket.Close)
		buckets = append(buckets, bucket)
		config += fmt.Sprintf("  - {name: %s, url: 's3://%s?region=us-east-1&endpoint=%s'}\n", zone, name, bucket.URL())
	}
	require.NoError(t, os.WriteFile(filepath.Join(k.Dir, "walbridge.yaml"), []byte(config), 0o644))
	t.Log(k.Run(t, `cp -r /opt/example /opt/test/kustomization.yaml /shared
kubectl create namespace streaming
kubectl label namespace streaming pod-security.kubernetes.io/{enforce,warn}=restricted
kubectl config set-context --current --namespace streaming
kubectl apply --warnings-as-errors --kustomize /shared
kubectl rollout status statefulset/kafka
kubectl get pods --label-columns topology.kubernetes.io/zone`))
	return buckets
}

// restart replaces every pod, and waits until the last one has been ready for minReadySeconds.
func (k kubernetes) restart(t *testing.T) {
	t.Helper()
	k.Run(t, `cp --archive --link /shared/log /shared/log-before-restart # A kubelet deletes a pod's logs with it.
kubectl rollout restart statefulset/kafka
kubectl rollout status statefulset/kafka`)
	k.Run(t, "kubectl wait statefulset/kafka --for 'jsonpath={.status.availableReplicas}=3' --timeout 2m")
}

// dial connects like a client in another Kubernetes namespace, whose DNS search path does not include the brokers'.
func (k kubernetes) dial(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second) // franz-go's default
	defer cancel()
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	resolver := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return k.nodes.Dial(ctx, network, k.nodes.Address+":53")
	}}
	ips, err := resolver.LookupIP(ctx, "ip4", host+".cluster.local.")
	if err != nil {
		return nil, err
	}
	return k.nodes.Dial(ctx, network, net.JoinHostPort(ips[0].String(), port))
}

// awaitRelayed waits until `walbridge status` succeeds, and shows that every broker replicates from both others through the buckets.
func (k kubernetes) awaitRelayed(t *testing.T) {
	t.Helper()
	fixture.Eventually(t, "the followers read from the buckets", func(ctx context.Context) error {
		_ = await.Sleep(ctx, 2*time.Second) // kubectl takes CPU time from the brokers.
		out, err := k.Try(ctx, clusterStatus+" --output json")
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
		return fixture.ErrorUnless(relayed == 6, "%d of 6 flows are relayed: %v", relayed, health)
	})
}
