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

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/savings"
	"github.com/walbridge/walbridge/integration/harness/fakekafka"
)

// in runs the test with a cluster whose time is the test's.
func in(t *testing.T, c fakekafka.Config, test func(t *testing.T, client *kgo.Client)) {
	synctest.Test(t, func(t *testing.T) {
		var network kfake.VirtualNetwork
		cluster, err := fakekafka.Start(c, kfake.ListenFn(network.Listen), kfake.Ports(9092, 9093, 9094))
		if err != nil {
			t.Fatal(err)
		}
		defer cluster.Close()
		client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.Dialer(network.DialContext))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		test(t, client)
	})
}

var threeZones = []string{"us-east-1a", "us-east-1b", "us-east-1c"}

func TestMeasure(t *testing.T) {
	in(t, fakekafka.Config{Racks: threeZones, Topics: map[string]float64{"orders": 3e6, "idle": 0}}, func(t *testing.T, client *kgo.Client) {
		c, err := savings.Describe(t.Context(), client)
		if err != nil || c.ID != "fake" || strings.Join(c.Racks(), " ") != strings.Join(threeZones, " ") {
			t.Fatalf("%+v, %v", c, err)
		}
		reports := 0
		l, err := savings.Measure(t.Context(), kadm.NewClient(client), 10*time.Minute, func(savings.Load) { reports++ })
		if err != nil {
			t.Fatal(err)
		}
		sum := map[string]float64{}
		for _, f := range l.Flows {
			sum[f.Topic] += f.Bytes
			if len(f.Replicas) != 3 || f.Replicas[0] != f.Leader {
				t.Errorf("%+v", f)
			}
		}
		if got := sum["orders"] / l.Took.Seconds(); math.Abs(got-3e6) > 3e3 || sum["idle"] != 0 {
			t.Errorf("orders: %.0f bytes a second, want 3 million; idle: %.0f bytes", got, sum["idle"])
		}
		if l.Took < 10*time.Minute || l.Took > 11*time.Minute || reports < 60 {
			t.Errorf("it took %v, with %d reports", l.Took, reports)
		}
	})
}

func TestDescribeRouting(t *testing.T) {
	const key = "remote.wal.storage.enable"
	cfg := fakekafka.Config{
		Racks: threeZones, Topics: map[string]float64{"unset": 1, "on": 1, "off": 1, "denied": 1, "__consumer_offsets": 1},
		TopicConfigs:  map[string]map[string]string{"on": {key: "true"}, "off": {key: " False"}, "__consumer_offsets": {key: "true"}},
		DeniedConfigs: []string{"denied"},
	}
	want := map[string]savings.Routing{
		"unset": savings.RoutingAutomatic, "on": savings.RoutingEnabled, "off": savings.RoutingDisabled,
		"denied": savings.RoutingUnknown, "__consumer_offsets": savings.RoutingInternal,
	}
	in(t, cfg, func(t *testing.T, client *kgo.Client) {
		c, err := savings.Describe(t.Context(), client)
		if err != nil || !maps.Equal(c.Routing, want) {
			t.Errorf("routing = %v, %v; want %v", c.Routing, err, want)
		}
	})
}

// Who has waited for a while gets what there is.
func TestInterrupted(t *testing.T) {
	in(t, fakekafka.Config{Racks: threeZones, Topics: map[string]float64{"orders": 3e6}}, func(t *testing.T, client *kgo.Client) {
		for after, want := range map[time.Duration]error{time.Minute: nil, time.Second: context.Canceled} {
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(after, cancel)
			l, err := savings.Measure(ctx, kadm.NewClient(client), 10*time.Minute, func(savings.Load) {})
			if !errors.Is(err, want) || (l.Took > 0) != (want == nil) || l.Took > after {
				t.Errorf("after %v: %v, %v", after, l.Took, err)
			}
		}
	})
}

func TestNoRights(t *testing.T) {
	in(t, fakekafka.Config{Racks: threeZones, Topics: map[string]float64{"orders": 1}, Secret: true}, func(t *testing.T, client *kgo.Client) {
		if _, err := savings.Measure(t.Context(), kadm.NewClient(client), time.Minute, func(savings.Load) {}); err == nil || !strings.Contains(err.Error(), "permission to Describe the cluster") {
			t.Error(err)
		}
	})
}
