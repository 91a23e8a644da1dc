package zonesync

import (
	"context"
	"encoding/pem"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/client/subnets"
)

const interval = time.Minute

// nodeIn returns a list with one node, whose pod CIDR is 10.8.0.0/24.
func nodeIn(zone string) string {
	return fmt.Sprintf(`{"items": [{"metadata": {"labels": {%q: %q}}, "spec": {"podCIDRs": ["10.8.0.0/24"]}}]}`, subnets.ZoneNameLabel, zone)
}

// world is the state of Kubernetes and Kafka. The test holds its lock, except during awaitSync.
type world struct {
	sync.Mutex
	nodes      string
	value      string
	racks      string
	isHidden   bool
	writeError int16
	writes     int
}

func (w *world) awaitSync() {
	w.Unlock()
	defer w.Lock()
	time.Sleep(interval)
}

func (w *world) listNodes(_ context.Context, zoneLabel string) (subnets.Nodes, error) {
	w.Lock()
	defer w.Unlock()
	return subnets.ReadNodes(strings.NewReader(w.nodes), zoneLabel)
}

// respond serves the requests for metadata and configurations, and returns nil for all others.
func (w *world) respond(request kmsg.Request) kmsg.Response {
	w.Lock()
	defer w.Unlock()
	switch response := request.ResponseKind().(type) {
	case *kmsg.MetadataResponse:
		for id, rack := range []string{"a", "b"} {
			response.Brokers = append(response.Brokers, kmsg.MetadataResponseBroker{NodeID: int32(id), Host: "127.0.0.1", Port: 9092, Rack: &rack})
		}
		return response
	case *kmsg.DescribeConfigsResponse:
		response.Resources = []kmsg.DescribeConfigsResponseResource{{Configs: []kmsg.DescribeConfigsResponseResourceConfig{
			{Name: subnetsKey, Value: new(w.value), IsSensitive: w.isHidden},
			{Name: racksKey, Value: new(w.racks)},
		}}}
		return response
	case *kmsg.IncrementalAlterConfigsResponse:
		if w.writeError == 0 {
			w.writes++
			w.value = *request.(*kmsg.IncrementalAlterConfigsRequest).Resources[0].Configs[0].Value
		}
		response.Resources = []kmsg.IncrementalAlterConfigsResponseResource{{ErrorCode: w.writeError}}
		return response
	}
	return nil
}

// start returns one second after the first sync.
func start(t *testing.T, sources subnets.Sources) (*world, *Syncer) {
	w := &world{nodes: nodeIn("a")}
	var network kfake.VirtualNetwork
	kafka, err := kfake.NewCluster(kfake.ListenFn(network.Listen), kfake.Ports(9092))
	require.NoError(t, err)
	t.Cleanup(kafka.Close)
	kafka.Control(func(request kmsg.Request) (kmsg.Response, error, bool) {
		kafka.KeepControl()
		response := w.respond(request)
		return response, nil, response != nil
	})
	client, err := kgo.NewClient(kgo.SeedBrokers(kafka.ListenAddrs()...), kgo.Dialer(network.DialContext))
	require.NoError(t, err)
	t.Cleanup(client.Close)

	syncer := &Syncer{Admin: kadm.NewClient(client), ListNodes: w.listNodes, Sources: sources, Log: slog.New(slog.DiscardHandler)}
	require.Error(t, syncer.Err())
	require.Zero(t, testutil.ToFloat64(syncer))
	go syncer.Run(t.Context(), interval)
	time.Sleep(time.Second)
	require.NoError(t, syncer.Err())
	w.Lock()
	t.Cleanup(w.Unlock)
	return w, syncer
}

func ageSeconds(s *Syncer) int64 { return time.Now().Unix() - int64(testutil.ToFloat64(s)) }

func TestWritesOnlyChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, syncer := start(t, subnets.Sources{})
		w.awaitSync()
		assert.Equal(t, "10.8.0.0/24=a", w.value)
		assert.Equal(t, 1, w.writes)
		assert.EqualValues(t, 1, ageSeconds(syncer), "a sync without a write also resets the age")

		w.nodes = nodeIn("b")
		w.awaitSync()
		assert.Equal(t, "10.8.0.0/24=b", w.value)

		w.value = "" // An operator has deleted the property.
		w.awaitSync()
		assert.Equal(t, "10.8.0.0/24=b", w.value)
		assert.Equal(t, 3, w.writes)
	})
}

func TestAcceptsTranslatedRacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := start(t, subnets.Sources{})
		w.nodes = nodeIn("east")
		w.racks = "a=east,b=west"
		w.awaitSync()
		assert.Equal(t, "10.8.0.0/24=east", w.value)
	})
}

func TestKeepsFixedEntries(t *testing.T) {
	for fixed, want := range map[string]string{
		"10.9.1.0/24=c,10.9.0.0/16=b,10.8.0.7/32=unknown": "10.8.0.0/24=a,10.8.0.7/32=unknown,10.9.0.0/16=b,10.9.1.0/24=c",
		"10.8.0.0/24=b": "10.8.0.0/24=b",
	} {
		synctest.Test(t, func(t *testing.T) {
			entries, err := subnets.Parse(fixed)
			require.NoError(t, err)
			w, _ := start(t, subnets.Sources{Fixed: entries})
			assert.Equal(t, want, w.value)
		})
	}
}

func TestFixedEntryDoesNotHideWrongLabels(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fixed, err := subnets.Parse("10.9.0.0/16=a")
		require.NoError(t, err)
		w, syncer := start(t, subnets.Sources{Fixed: fixed})
		w.nodes = nodeIn("use1-az4")
		w.awaitSync()
		assert.ErrorContains(t, syncer.Err(), "matches the brokers' racks")
		assert.Equal(t, "10.8.0.0/24=a,10.9.0.0/16=a", w.value)
	})
}

func TestFailureKeepsValueAndReportsAge(t *testing.T) {
	const nodeOnEKS = `{"items": [{"metadata": {"labels": {"topology.kubernetes.io/zone": "b"}},
		"status": {"addresses": [{"type": "InternalIP", "address": "10.0.0.4"}]}}]}`
	for want, inject := range map[string]func(*world){
		"lists no nodes":              func(w *world) { w.nodes = `{"items": []}` },
		"no node has both a pod CIDR": func(w *world) { w.nodes = nodeOnEKS },
		"matches the brokers' racks":  func(w *world) { w.nodes = nodeIn("use1-az4") },
		"does not run the agent":      func(w *world) { w.isHidden = true },
		"needs AlterConfigs":          func(w *world) { w.writeError = kerr.ClusterAuthorizationFailed.Code },
		"INVALID_CONFIG":              func(w *world) { w.writeError = kerr.InvalidConfig.Code },
	} {
		synctest.Test(t, func(t *testing.T) {
			w, syncer := start(t, subnets.Sources{})
			w.nodes = nodeIn("b")
			inject(w)
			w.awaitSync()
			w.awaitSync()
			assert.ErrorContains(t, syncer.Err(), want)
			assert.ErrorContains(t, syncer.Err(), "2m1s ago")
			assert.EqualValues(t, 121, ageSeconds(syncer))
			assert.Equal(t, "10.8.0.0/24=a", w.value)

			w.nodes, w.isHidden, w.writeError = nodeIn("b"), false, 0
			w.awaitSync()
			assert.NoError(t, syncer.Err())
			assert.Equal(t, "10.8.0.0/24=b", w.value)
		})
	}
}

func TestListNodesWithRotatedToken(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		assert.Equal(t, "/api/v1/nodes?labelSelector=pool%3Dapps", r.RequestURI)
		if r.Header.Get("Authorization") != "Bearer new" {
			http.Error(w, `{"message": "cannot list nodes"}`, http.StatusForbidden)
			return
		}
		fmt.Fprint(w, nodeIn("a"))
	}))
	defer server.Close()
	host, port, _ := net.SplitHostPort(server.Listener.Addr().String())
	t.Setenv("KUBERNETES_SERVICE_HOST", host)
	t.Setenv("KUBERNETES_SERVICE_PORT", port)
	dir := t.TempDir()
	api, err := NewKubernetes(dir, "pool=apps")
	require.NoError(t, err)
	list := func(token string, authority []byte) error {
		require.NoError(t, os.WriteFile(filepath.Join(dir, "token"), []byte(token), 0o600))
		require.NoError(t, os.WriteFile(filepath.Join(dir, "ca.crt"), authority, 0o600))
		_, listErr := api.ListNodes(t.Context(), subnets.ZoneNameLabel)
		return listErr
	}

	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	assert.EqualError(t, list("old", authority), "403 Forbidden: cannot list nodes")
	assert.NoError(t, list("new", authority))
	assert.ErrorContains(t, list("new", nil), "unknown authority")
}
