package bill

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/cost"
)

// unit is the rate that costs one dollar a month at $1 per GB.
var unit = gigabyte / cost.Month.Seconds()

const (
	produce   = walbridgev1.Direction_DIRECTION_PRODUCE
	replicate = walbridgev1.Direction_DIRECTION_REPLICATE
	consume   = walbridgev1.Direction_DIRECTION_CONSUME
)

// example has three brokers in three zones. Each leads a partition of the topic t, receives 90 GB a month, and sends them
// to two followers and to three consumers. The relay would cost a quarter.
type example struct {
	isSelected bool
	producers  []string // their zones
	software   string
	// produced and consumed may change the counters of each entry.
	produced, consumed func(*walbridgev1.TrafficCounters)
	settings           map[string]string
	replicas           int
}

func (e example) bill() *Bill {
	zones := []string{"a", "b", "c"}
	c := Cluster{
		Racks: map[int32]string{}, Topics: map[string][]Partition{}, PerGB: 1, ToolOptions: ToolOptions{"k:9092", "it's"},
		Relay: Relay{Topics: map[string]Change{"t": {540, 135}}, AddedLatency: 30 * time.Millisecond},
	}
	var m Meter
	for id, zone := range zones {
		leader := int32(id)
		c.Racks[leader] = zone
		c.Topics["t"] = append(c.Topics["t"], Partition{leader, leader, []int32{leader, (leader + 1) % 3, (leader + 2) % 3}[:e.replicas], 90 * unit})
		account := &walbridgev1.TrafficAccount{Seconds: cost.Month.Seconds(), Settings: e.settings}
		add := func(d walbridgev1.Direction, peer, client string, gb int, change func(*walbridgev1.TrafficCounters)) {
			n := &walbridgev1.TrafficCounters{Bytes: uint64(gb) * gigabyte}
			if change != nil {
				change(n)
			}
			id := uint64(2 * len(account.Entries))
			account.Totals = append(account.Totals, &walbridgev1.TrafficEntry{Id: id, Direction: d, Zone: peer, Counters: n})
			account.Entries = append(account.Entries, &walbridgev1.TrafficEntry{
				Id: id + 1, Direction: d, Zone: peer, Topic: "t", ClientId: client, Software: e.software, Counters: n,
			})
		}
		for _, peer := range e.producers {
			add(produce, peer, "app\x1b", 90/len(e.producers), e.produced)
		}
		for i, peer := range zones {
			if add(consume, peer, "reader", 90, e.consumed); i > 0 && i < e.replicas {
				add(replicate, zones[(id+i)%3], "", 90, nil)
			}
		}
		m.Add(leader, &walbridgev1.TrafficAccount{})
		m.Add(leader, account)
	}
	c.Relay.Selected = map[string]bool{"t": e.isSelected}
	return New(c, &m)
}

func TestActions(t *testing.T) {
	everywhere, java := []string{"a", "b", "c"}, "apache-kafka-java 4.4.0"
	unkeyed := func(c *walbridgev1.TrafficCounters) { c.SampledBytes, c.UnkeyedBytes = 100, 100 }
	for name, tc := range map[string]struct {
		example
		want string // the actions with their savings
		text []string
	}{
		"all three directions": {
			example{producers: everywhere, software: java, produced: unkeyed, replicas: 3}, "selector $540 relay $405 rack_aware $180",
			[]string{"costs $1,260 a month", `producer "app\x1b" in b: partitioner.rack.aware=true client.rack=b`,
				`--command-config 'it'\''s' --alter --entity-type brokers --entity-default --add-config 'walbridge.selector.enable=true'`},
		},
		"a client without KIP-1123": {
			example{producers: everywhere, software: "apache-kafka-java 3.9.2", produced: unkeyed, replicas: 3}, "selector $540 relay $405", nil,
		},
		"keyed records": {example{producers: everywhere, software: java, replicas: 3}, "selector $540 relay $405", nil},
		"one source": {
			example{producers: []string{"b"}, software: java, produced: unkeyed, replicas: 3}, "selector $540 relay $405 leaders $180",
			[]string{`[{"topic":"t","partition":0,"replicas":[1,0,2]},{"topic":"t","partition":2,"replicas":[1,2,0]}]`},
		},
		"no byte is saved twice": {
			example{producers: everywhere, replicas: 3, produced: func(c *walbridgev1.TrafficCounters) { c.SampledBytes, c.CompressibleBytes = 2, 1 }},
			"compression $630 selector $270 relay $135", []string{"2.0:1", "compression.type=zstd"},
		},
		"a zone without a replica": {example{producers: []string{"b"}, replicas: 2}, "selector $270 relay $202", nil},
		"RF=1":                     {example{producers: []string{"b"}, replicas: 1}, "", nil},
		"share groups": {
			example{producers: everywhere, replicas: 3, consumed: func(c *walbridgev1.TrafficCounters) { c.LeaderOnlyBytes = c.Bytes }}, "relay $405",
			[]string{`cannot redirect: "reader"`},
		},
		"already enabled": {
			example{producers: everywhere, replicas: 3, settings: map[string]string{selectorKey: "true", RelayKey: "true"}}, "relay $405",
			[]string{"'walbridge.relay.topics=[t]'"},
		},
		"already selected": {
			example{producers: everywhere, replicas: 3, isSelected: true, settings: map[string]string{selectorKey: "true", RelayKey: "true"}},
			"relay $405", []string{"status --cluster"},
		},
		"transactions": {
			example{producers: everywhere, replicas: 3, produced: func(c *walbridgev1.TrafficCounters) { c.TransactionalBytes = 1 }},
			"selector $540 relay $405", []string{"Transactions write to t", "'remote.log.wal.storage.system.enable=true'"},
		},
		"a misnamed zone": {example{producers: []string{"az1"}, replicas: 3}, "selector $540 relay $405", []string{"without a broker: az1"}},
		"an alternative": {
			example{producers: []string{"b"}, replicas: 3, produced: func(c *walbridgev1.TrafficCounters) { c.SampledBytes, c.CompressibleBytes = 1000, 995 }},
			"compression $1,254", []string{"would save $180 a month alone"},
		},
		"unknown zones": {example{producers: []string{""}, replicas: 3}, "selector $540 relay $405", []string{"costs $1,080", "up to $270 a month"}},
	} {
		t.Run(name, func(t *testing.T) {
			b := tc.bill()
			var got []string
			var saved float64
			for _, a := range b.Actions {
				got, saved = append(got, a.Kind, Dollars(a.Saved-1e-6)), saved+a.Saved
			}
			require.Equal(t, tc.want, strings.Join(got, " "))
			require.InDelta(t, b.Total.Saved(), saved, 1e-6)
			var text strings.Builder
			require.NoError(t, b.Text(&text))
			for _, want := range tc.text {
				require.Contains(t, text.String()+strings.Join(b.Notes, "\n"), want)
			}
			require.NoError(t, b.HTML(&text, Context{}))
			require.NotRegexp(t, "\x1b|NaN", text.String())
		})
	}
}

func TestProducerTuning(t *testing.T) {
	var m Meter
	m.Add(0, &walbridgev1.TrafficAccount{Settings: map[string]string{TopicsKey: "logs.*"}})
	p := planner{
		Cluster: Cluster{Relay: Relay{AddedLatency: 30 * time.Millisecond}}, meter: &m, producers: map[string]map[string]counters{
			"a.b": {"fast": {bytes: 4e6, acksAll: 4e6, batches: 250}, "slow": {bytes: 1e5, acksAll: 1e5, batches: 20}},
			"c":   {"acks=1": {bytes: 4e6, batches: 250}},
		},
	}
	steps := p.tuneProducers([]string{"a.b", "c"})
	require.Len(t, steps, 1)
	require.Equal(t, `producer "fast": set at least batch.size=131072, with linger.ms=10`, steps[0].String())
	require.Contains(t, p.selectTopics([]string{"a.b", "c"}).Command, `'walbridge.relay.topics=[logs.*,a\.b,c]'`)
}

func TestMeter(t *testing.T) {
	entry := func(id, n uint64, client string) []*walbridgev1.TrafficEntry {
		return []*walbridgev1.TrafficEntry{{
			Id: id, Direction: produce, Zone: "b", Topic: client, ClientId: client, Counters: &walbridgev1.TrafficCounters{Bytes: n},
		}}
	}
	var m Meter
	for _, account := range []*walbridgev1.TrafficAccount{
		{Seconds: 100, Totals: entry(1, 5000, ""), Entries: entry(2, 4000, "x")},
		{Seconds: 110, Totals: entry(1, 5300, ""), Entries: entry(2, 4200, "x")},
		{Seconds: 120, Totals: entry(1, 5600, ""), Entries: entry(3, 100, "x")},       // It was evicted.
		{Instance: 1, Seconds: 5, Totals: entry(1, 9, ""), Entries: entry(2, 9, "x")}, // The broker has restarted.
		{Instance: 1, Seconds: 15, Totals: entry(1, 309, ""), Entries: entry(2, 309, "x")},
	} {
		m.Add(0, account)
	}
	b := New(Cluster{Racks: map[int32]string{0: "a", 1: "b"}, PerGB: unit}, &m)
	require.InDelta(t, 30, b.Total.BytesPerSecond, 1e-9)
	require.Equal(t, []string{"x", OtherClients}, []string{b.Clients[0].Name, b.Clients[1].Name})
	require.InDelta(t, 20, b.Clients[0].Now, 1e-9)
	require.Equal(t, "b a", b.Flows[0].From+" "+b.Flows[0].To)
	require.Equal(t, []int32{1}, b.MissingAgents)
}
