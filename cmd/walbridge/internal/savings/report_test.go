package savings_test

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/savings"
	"github.com/walbridge/walbridge/server/relay/cost"
)

func aws(t *testing.T) cost.Cloud {
	cloud, err := cost.ListPrices().Cloud("aws-us-east-1")
	require.NoError(t, err)
	return cloud
}

// 90 MB/s with RF=3 in three AZs is 180 MB/s of cross-AZ traffic, at $0.02 per GB.
func TestStockCost(t *testing.T) {
	c, l := example("us-east-1x", 3, map[string]float64{"a": 60e6, "b": 30e6})
	r := savings.New(c, l, aws(t))
	want := 180e6 / (1 << 30) * 730 * 3600 * 0.02
	if math.Abs(r.Total.Stock-want) > 0.01 || r.Total.CrossZone != 180e6*600 {
		t.Errorf("$%.2f for %d bytes, want $%.2f", r.Total.Stock, r.Total.CrossZone, want)
	}
	if a, b := r.Topics[0], r.Topics[1]; a.Name != "a" || math.Abs(a.Stock-2*b.Stock) > 0.01 ||
		math.Abs(a.Stock+b.Stock-want) > 0.01 {
		t.Errorf("topics: %+v", r.Topics)
	}
	for i, o := range r.Options {
		if sum := r.Topics[0].Walbridge[i] + r.Topics[1].Walbridge[i]; math.Abs(r.Total.Stock-sum-o.Saved) > 0.01 {
			t.Errorf("every %.0f ms: the topics cost $%.2f, and $%.2f is saved", o.EveryMS, sum, o.Saved)
		}
	}
	// The bounds are based on followers.dollars_per_gb in bench/results.json, measured at a third of this load.
	if part := r.Total.Walbridge[0] / r.Total.Stock; part < 0.18 || part > 0.3 {
		t.Errorf("Walbridge costs %.2f of stock Kafka's traffic", part)
	}
}

// Replicas in the leader's AZ and brokers without a rack are excluded.
func TestOnlyCrossAZReplicasCount(t *testing.T) {
	c := savings.Cluster{Brokers: map[int32]savings.Broker{0: {Rack: "a"}, 1: {Rack: "a"}, 2: {Rack: "b"}, 3: {}}}
	l := savings.Load{Duration: time.Second, Flows: []savings.Flow{
		{Topic: "t", Leader: 0, Replicas: []int32{0, 1, 2, 3}, Bytes: 1000},
		{Topic: "t", Leader: 3, Replicas: []int32{3, 0}, Bytes: 1000},
		{Topic: "local", Leader: 0, Replicas: []int32{0, 1}, Bytes: 1000},
	}}
	r := savings.New(c, l, aws(t))
	if r.Total.CrossZone != 1000 || len(r.Topics) != 1 || len(r.Notes) != 1 ||
		!strings.HasSuffix(r.Notes[0], "rack: 3") {
		t.Errorf("%+v", r)
	}
}

// Direct topics cost the same with Walbridge, and their volume does not help other topics to fill objects.
func TestDirectTopicsSaveNothing(t *testing.T) {
	for _, rate := range []float64{0, 6e6, 60e6} {
		c, l := example("us-east-1x", 3, map[string]float64{"bulk": rate})
		want := savings.New(c, l, aws(t))
		c, l = example("us-east-1x", 3, map[string]float64{"bulk": rate, "orders": 50e6, "__consumer_offsets": 30e6})
		c.Routing = map[string]savings.Routing{
			"orders": savings.RoutingDisabled, "__consumer_offsets": savings.RoutingInternal,
		}
		got := savings.New(c, l, aws(t))
		if got.Recommended != want.Recommended {
			t.Errorf("%g B/s: use = %t, want %t", rate, got.Recommended, want.Recommended)
		}
		for i, o := range got.Options {
			if math.Abs(o.Saved-want.Options[i].Saved) > 0.01 {
				t.Errorf("%g B/s, every %g ms: saved $%.2f, want $%.2f", rate, o.EveryMS,
					o.Saved, want.Options[i].Saved)
			}
		}
		if report := text(t, c, l); !strings.Contains(report, "orders (direct: disabled)") {
			t.Errorf("orders is not marked as direct:\n%s", report)
		}
	}
}

func TestLatencyMatchesMeasurements(t *testing.T) {
	c, l := example("us-east-1x", 3, map[string]float64{"bulk": 60e6})
	o := savings.New(c, l, aws(t)).Options[0]
	if math.Round(o.AddedMS) != 40 || math.Round(o.MaxRequests) != 23 {
		t.Errorf("defaults add %.1f ms and allow %.1f requests/s, want 40 and 23", o.AddedMS, o.MaxRequests)
	}
}

// Savings are zero at the break-even object size.
func TestBreakEven(t *testing.T) {
	cloud := aws(t)
	for _, brokers := range []int32{3, 12} {
		c, l := example("us-east-1x", brokers, map[string]float64{"t": 100e6})
		r := savings.New(c, l, cloud)
		best := r.Options[len(r.Options)-1]
		if r.BreakEven < 30e3 || r.BreakEven > 60e3 || best.ObjectBytes < r.BreakEven {
			t.Fatalf("%d brokers: break-even at %d bytes", brokers, r.BreakEven)
		}
		// Scale the request prices so that this option's object size is the break-even size.
		scaled := cost.Cloud{Prices: cost.Prices{}}
		for item, p := range cloud.Prices {
			if item == cost.Writes || item == cost.Reads {
				p.USD *= float64(best.ObjectBytes) / float64(r.BreakEven)
			}
			scaled.Prices[item] = p
		}
		r = savings.New(c, l, scaled)
		if saved := r.Options[len(r.Options)-1].Saved; math.Abs(saved) > 0.001*r.Total.Stock {
			t.Errorf("%d brokers: $%.2f of $%.2f are saved at the break-even", brokers, saved, r.Total.Stock)
		}
	}
}

func TestNoSavings(t *testing.T) {
	known := cost.ListPrices()
	zones := func(racks ...string) savings.Cluster {
		c := savings.Cluster{Brokers: map[int32]savings.Broker{}}
		for id, rack := range racks {
			c.Brokers[int32(id)] = savings.Broker{Host: "kafka.example.org", Rack: rack}
		}
		return c
	}
	msk := zones("use1-az1", "use1-az2")
	msk.Brokers[0] = savings.Broker{Host: "b-1.x.y.c2.kafka.us-east-1.amazonaws.com", Rack: "use1-az1"}
	for _, tc := range []struct {
		name    string
		cluster savings.Cluster
		want    string
	}{
		{"Azure", zones("eastus-1", "eastus-2"), "costs nothing"},
		{"a managed service", msk, "Amazon MSK does not bill replication"},
		{"no racks", zones("", ""), "no broker.rack"},
		{"one zone", zones("us-east-1a", "us-east-1a"), "in zone us-east-1a"},
		{"two AZs", zones("us-east-1a", "us-east-1b"), ""},
		{"an unknown cloud", zones("here", "there"), ""},
	} {
		cloud, _ := known.Detect(tc.cluster.Racks())
		if got := savings.NoSavingsReason(tc.cluster, known, cloud.Prices); !strings.Contains(got, tc.want) ||
			(got == "") != (tc.want == "") {
			t.Errorf("%s: %q, want %q", tc.name, got, tc.want)
		}
	}

	expensive := cost.Cloud{
		Prices: cost.Prices{cost.CrossZone: {USD: 0.01}, cost.Read: {USD: 0.01}, cost.Written: {USD: 0.01}},
	}
	for _, tc := range []struct {
		name  string
		rate  float64
		cloud cost.Cloud
		want  string
	}{
		{"idle", 0, aws(t), "too low"},
		{"quiet", 1e6, aws(t), "too low: the busiest leader receives 333 KB/s"},
		{"busy", 90e6, aws(t), ""},
		{"expensive storage", 90e6, expensive, "costs more than it saves"},
	} {
		c, l := example("us-east-1x", 3, map[string]float64{"t": tc.rate})
		if r := savings.New(c, l, tc.cloud); r.Recommended != (tc.want == "") || !strings.Contains(r.Reason, tc.want) {
			t.Errorf("%s: %v, %q, want %q", tc.name, r.Recommended, r.Reason, tc.want)
		}
	}
}
