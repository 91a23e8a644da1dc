package savings_test

import (
	"context"
	"errors"
	"maps"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/savings"
	"github.com/walbridge/walbridge/integration/harness/fakekafka"
)

// withCluster runs test against a fake cluster in a synctest bubble.
func withCluster(t *testing.T, c fakekafka.Config, test func(t *testing.T, client *kgo.Client)) {
	synctest.Test(t, func(t *testing.T) {
		var network kfake.VirtualNetwork
		cluster, err := fakekafka.Start(c, kfake.ListenFn(network.Listen), kfake.Ports(9092, 9093, 9094))
		require.NoError(t, err)
		defer cluster.Close()
		client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.Dialer(network.DialContext))
		require.NoError(t, err)
		defer client.Close()
		test(t, client)
	})
}

var threeZones = []string{"us-east-1a", "us-east-1b", "us-east-1c"}

func TestMeasure(t *testing.T) {
	cfg := fakekafka.Config{Racks: threeZones, Topics: map[string]float64{"orders": 3e6, "idle": 0}}
	withCluster(t, cfg, func(t *testing.T, client *kgo.Client) {
		c, err := savings.Describe(t.Context(), client)
		if err != nil || c.ID != "fake" || strings.Join(c.Racks(), " ") != strings.Join(threeZones, " ") {
			t.Fatalf("%+v, %v", c, err)
		}
		reports := 0
		l, err := savings.Measure(t.Context(), kadm.NewClient(client), 10*time.Minute, func(savings.Load) { reports++ })
		require.NoError(t, err)
		sum := map[string]float64{}
		for _, f := range l.Flows {
			sum[f.Topic] += f.Bytes
			if len(f.Replicas) != 3 || f.Replicas[0] != f.Leader {
				t.Errorf("%+v", f)
			}
		}
		if got := sum["orders"] / l.Duration.Seconds(); math.Abs(got-3e6) > 3e3 || sum["idle"] != 0 {
			t.Errorf("orders: %.0f bytes a second, want 3 million; idle: %.0f bytes", got, sum["idle"])
		}
		if l.Duration < 10*time.Minute || l.Duration > 11*time.Minute || reports < 60 {
			t.Errorf("measured for %v with %d reports, want 10m and at least 60", l.Duration, reports)
		}
	})
}

func TestDescribeRouting(t *testing.T) {
	const key = "remote.wal.storage.enable"
	cfg := fakekafka.Config{
		Racks: threeZones, Topics: map[string]float64{
			"unset": 1, "on": 1, "off": 1, "denied": 1, "__consumer_offsets": 1,
		},
		TopicConfigs: map[string]map[string]string{
			"on": {key: "true"}, "off": {key: " False"}, "__consumer_offsets": {key: "true"},
		},
		DeniedConfigs: []string{"denied"},
	}
	want := map[string]savings.Routing{
		"unset": savings.RoutingAutomatic, "on": savings.RoutingEnabled, "off": savings.RoutingDisabled,
		"denied": savings.RoutingUnknown, "__consumer_offsets": savings.RoutingInternal,
	}
	withCluster(t, cfg, func(t *testing.T, client *kgo.Client) {
		c, err := savings.Describe(t.Context(), client)
		if err != nil || !maps.Equal(c.Routing, want) {
			t.Errorf("routing = %v, %v; want %v", c.Routing, err, want)
		}
	})
}

func TestCancelReturnsPartialLoad(t *testing.T) {
	cfg := fakekafka.Config{Racks: threeZones, Topics: map[string]float64{"orders": 3e6}}
	withCluster(t, cfg, func(t *testing.T, client *kgo.Client) {
		for after, want := range map[time.Duration]error{time.Minute: nil, time.Second: context.Canceled} {
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(after, cancel)
			l, err := savings.Measure(ctx, kadm.NewClient(client), 10*time.Minute, func(savings.Load) {})
			if !errors.Is(err, want) || (l.Duration > 0) != (want == nil) || l.Duration > after {
				t.Errorf("after %v: %v, %v", after, l.Duration, err)
			}
		}
	})
}

func TestMeasureUnauthorized(t *testing.T) {
	cfg := fakekafka.Config{Racks: threeZones, Topics: map[string]float64{"orders": 1}, DenyLogDirs: true}
	withCluster(t, cfg, func(t *testing.T, client *kgo.Client) {
		_, err := savings.Measure(t.Context(), kadm.NewClient(client), time.Minute, func(savings.Load) {})
		require.ErrorContains(t, err, "permission to Describe the cluster")
	})
}
