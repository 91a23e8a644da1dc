//go:build integration && release

package packaging_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
)

// restoreSection is the section of the Kubernetes guide that TestKubernetesRecovery follows first.
const restoreSection = "Protect RF=1 topics"

// replaceVolume deletes the volume of kafka-0 with its pod, which gets a second to stop. An empty volume takes its place.
const replaceVolume = `old=$(kubectl get pvc data-kafka-0 --output 'jsonpath={.spec.volumeName}')
path=$(kubectl get pv "$old" --output 'jsonpath={.spec.local.path}')
kubectl create --filename - <<EOT
apiVersion: v1
kind: PersistentVolume
metadata: {name: replacement}
spec:
  storageClassName: local
  capacity: {storage: 500Gi}
  accessModes: [ReadWriteOnce]
  local: {path: $(mktemp -d -p /disk)}
  nodeAffinity: $(kubectl get pv "$old" --output 'jsonpath={.spec.nodeAffinity}')
EOT
kubectl delete pvc data-kafka-0 --wait=false
kubectl delete pod kafka-0 --grace-period 1
kubectl wait pv/replacement --for 'jsonpath={.status.phase}=Bound' --timeout 3m
rm -r "$path"
kubectl wait pod/kafka-0 --for condition=Ready --timeout 5m`

// TestKubernetesRecovery creates a cluster with the example's init container, and recovers from two accidents in it.
func TestKubernetesRecovery(t *testing.T) {
	g := readGuide(t)
	g.startBuckets(t)
	g.runSection(t, restoreSection)
	client := g.connect(t)
	// The init containers have looked up the service before it had a pod, and the DNS server caches that answer for 30 seconds.
	fixture.Eventually(t, "the service's name resolves", client.Ping)
	t.Run("replay", func(t *testing.T) { g.testReplay(t, client) })
	t.Run("restore", func(t *testing.T) { g.testRestore(t, client) })
}

// testRestore deletes a broker's volume under load.
func (g *guide) testRestore(t *testing.T, client *kgo.Client) {
	const topic, partitions = "orders", 3 // The guide selects this topic.
	ctx := t.Context()
	require.NoError(t, kafka.CreateTopic(ctx, client, topic, nil, []int32{0}, []int32{0}, []int32{0}))
	producer, err := load.StartSteady(load.SteadyConfig{
		Client: g.clientOptions(), Topic: topic, Partitions: partitions, Rate: 30, Burst: partitions, Bytes: 1000, Pipelined: true,
	})
	require.NoError(t, err)
	defer producer.Close()
	require.NoError(t, producer.AwaitAcks(ctx, 300))

	g.Run(t, g.prelude+replaceVolume)
	require.Contains(t, g.Run(t, g.prelude+"kubectl logs kafka-0 --container walbridge-restore"), "3 partitions")
	require.NoError(t, kafka.AwaitLeaders(ctx, g.admin, topic))
	require.NoError(t, producer.AwaitAcks(ctx, 100))
	require.NoError(t, producer.Stop(fixture.Deadline(t, time.Minute)))
	require.NoError(t, producer.Verify(fixture.Deadline(t, 2*time.Minute)))
	g.brokerPods(t) // The first attempt of each init container has succeeded.
	t.Logf("all %d acknowledged records are at their offsets", producer.Acked())
}
