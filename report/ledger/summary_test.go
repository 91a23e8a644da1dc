package ledger

import (
	"fmt"
	"maps"
	"math"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/client/subnets"
	"github.com/walbridge/walbridge/report/cluster"
)

const megabyte = 1e6

// threeZones returns a cluster with one partition, which grows by 3 MB/s and is led in zone a.
func threeZones(selector cluster.Selector) cluster.Cluster {
	return cluster.Cluster{
		Brokers: map[int32]cluster.Broker{
			1: {Zone: "a", Selector: selector}, 2: {Zone: "b", Selector: selector}, 3: {Zone: "c", Selector: selector},
		},
		Partitions: []cluster.Partition{{Topic: "t", Leader: 1, Replicas: []int32{1, 2, 3}, Rate: 3 * megabyte}},
	}
}

// tenSeconds returns the activity of the cluster in threeZones.
func tenSeconds(reads ...cluster.Read) cluster.Activity {
	flow := cluster.Flow{Topic: "t", Leader: 1, Replicas: []int32{1, 2, 3}, Bytes: 30 * megabyte}
	return cluster.Activity{Seconds: 10, Partitions: []cluster.PartitionActivity{{Flow: flow, Reads: reads}}}
}

// megabytes returns the record bytes of one direction, by labels such as "a>b".
func megabytes(traffic Traffic, direction Direction) map[string]float64 {
	sums := map[string]float64{}
	for key, counters := range traffic {
		if key.Direction == direction {
			sums[key.Zones().From+">"+key.Zones().To] += math.Round(counters[RecordBytes]/1000) / 1000
		}
	}
	return sums
}

func TestEstimatedConsumers(t *testing.T) {
	zones, err := subnets.Parse("10.0.2.0/24=b")
	require.NoError(t, err)
	const inB, elsewhere = "10.0.2.1", "10.9.9.9"
	type flows = map[string]float64
	for name, tc := range map[string]struct {
		member       cluster.Member
		selector     cluster.Selector
		want         flows
		hasWrongRack bool
	}{
		"in a subnet":             {member: cluster.Member{Address: inB}, selector: cluster.SelectorRackAware, want: flows{"a>b": 3}},
		"unknown zone":            {member: cluster.Member{Address: elsewhere}, want: flows{"a>a": 1, "a>b": 1, "a>c": 1}},
		"only a rack":             {member: cluster.Member{Rack: "b"}, selector: cluster.SelectorRackAware, want: flows{"b>b": 3}},
		"a rack without selector": {member: cluster.Member{Rack: "b"}, selector: cluster.SelectorNone, want: flows{"a>b": 3}},
		"a share group":           {member: cluster.Member{Rack: "b", IsInShareGroup: true}, want: flows{"a>b": 3}},
		"a wrong rack":            {member: cluster.Member{Address: inB, Rack: "c"}, want: flows{"c>b": 3}, hasWrongRack: true},
		"a misspelled rack":       {member: cluster.Member{Address: inB, Rack: "B"}, want: flows{"a>b": 3}, hasWrongRack: true},
	} {
		c := threeZones(tc.selector)
		read := cluster.Read{Member: &tc.member, Bytes: 30 * megabyte}
		var m Measurement
		m.AddPoll(Poll{Cluster: c, Activity: tenSeconds(read), Subnets: zones})
		summary := m.Summarize(c)

		assert.Equal(t, tc.want, megabytes(summary.Rates, Consume), name)
		assert.Equal(t, flows{"a>a": 1, "b>a": 1, "c>a": 1}, megabytes(summary.Rates, Produce), name)
		assert.Equal(t, flows{"a>b": 3, "a>c": 3}, megabytes(summary.Rates, Replicate), name)
		assert.Empty(t, summary.OneTime, name)
		for key := range summary.Rates {
			assert.Equal(t, Estimated, key.Basis(), name)
			assert.Equal(t, tc.hasWrongRack && key.Direction == Consume, key.HasWrongRack(), name)
		}
	}
}

func TestEstimateLimitsItsKeys(t *testing.T) {
	reads := make([]cluster.Read, 3*maxKeysPerBroker)
	for i := range reads {
		reads[i] = cluster.Read{Member: &cluster.Member{Rack: fmt.Sprint(i)}, Bytes: megabyte}
	}
	traffic := Estimate(threeZones(cluster.SelectorNone), tenSeconds(reads...), subnets.Lookup{})[1].Traffic
	assert.LessOrEqual(t, len(traffic), 2*maxKeysPerBroker)
	assert.EqualValues(t, len(reads), megabytes(traffic, Consume)["a>"])
}

func TestBrokersWithoutRacksAreSpreadEvenly(t *testing.T) {
	for brokerCount, crossAZShare := range map[int32]float64{3: 1, 6: 0.8} {
		c := cluster.Cluster{Brokers: map[int32]cluster.Broker{}}
		for id := range brokerCount {
			c.Brokers[id+1] = cluster.Broker{}
		}
		var m Measurement
		m.AddPoll(Poll{Cluster: c, Activity: tenSeconds(cluster.Read{Member: &cluster.Member{Rack: "b"}, Bytes: 30 * megabyte})})
		crossing := map[Direction]float64{}
		for key, counters := range m.Summarize(c).Rates {
			assert.Equal(t, Estimated, key.Basis())
			if key.IsCrossAZ() {
				crossing[key.Direction] += counters[RecordBytes] / megabyte
			}
		}
		assert.InDeltaMapValues(t, map[Direction]float64{Produce: 2, Replicate: 6 * crossAZShare, Consume: 2}, crossing, 1e-9)
	}
}

func TestManagedReplicationIsFree(t *testing.T) {
	c := threeZones(cluster.SelectorNone)
	c.IsReplicationFree = true
	var m Measurement
	m.AddPoll(Poll{Cluster: c, Activity: tenSeconds()})
	assert.Empty(t, megabytes(m.Summarize(c).Rates, Replicate))
	assert.NotEmpty(t, megabytes(m.Summarize(c).Rates, Produce))
}

// Each interval must come from exactly one source, while the leader gets an agent and loses it again.
func TestSourcesDoNotOverlap(t *testing.T) {
	accountAt := func(seconds uint64) map[int32]*account {
		produced := &entry{Id: 1, Direction: produce, Topic: "t", Zone: "b", Counters: &counters{Bytes: seconds * 3 * megabyte}}
		return map[int32]*account{1: {Seconds: float64(seconds), Entries: []*entry{produced}, BrokerZones: map[int32]string{1: "a"}}}
	}
	var m Meter
	for _, step := range []struct {
		name string
		poll Poll
		want string
	}{
		{"no agent", Poll{WithoutAccount: []int32{1}}, "30 MB, estimated"},
		{"the first account", Poll{Accounts: accountAt(10)}, "30 MB, estimated"},
		{"the second account", Poll{Accounts: accountAt(20)}, "30 MB, measured"},
		{"no response", Poll{}, ""},
		{"the next account", Poll{Accounts: accountAt(40)}, "60 MB, measured"},
		{"uninstalled", Poll{WithoutAccount: []int32{1}}, "30 MB, estimated"},
	} {
		step.poll.Cluster = threeZones(cluster.SelectorNone)
		step.poll.Activity = tenSeconds()
		got := ""
		for key, c := range m.AddPoll(step.poll).Brokers[1].Traffic {
			if key.Direction == Produce {
				got += fmt.Sprintf("%.0f MB, %s", c[RecordBytes]/megabyte, map[bool]Basis{true: Estimated, false: Measured}[key.IsEstimated])
			}
		}
		assert.Equal(t, step.want, got, step.name)
	}
}

func TestOneTimeTraffic(t *testing.T) {
	toB := Key{Direction: Replicate, BrokerZone: "a", PeerZone: "b", Topic: "t"}
	toC := Key{Direction: Replicate, BrokerZone: "a", PeerZone: "c", Topic: "t"}
	fromB := Key{Direction: Replicate, BrokerZone: "b", PeerZone: "c", Topic: "t"}
	producer := Key{Direction: Produce, BrokerZone: "a", PeerZone: "b", Topic: "t"}
	consumer := Key{Direction: Consume, BrokerZone: "a", PeerZone: "b", Topic: "t", Client: Client{Application: Application{Name: "rdkafka"}}}
	fetched := func(amount float64) Counters { return Counters{RecordBytes: amount * megabyte} }
	type flows = map[string]float64
	for name, tc := range map[string]struct {
		// traffic is that of ten seconds, in which the log has grown by 30 MB.
		traffic     Traffic
		wantOneTime flows
	}{
		"steady replication":        {traffic: Traffic{toB: fetched(32), toC: fetched(32)}},
		"a reassignment":            {traffic: Traffic{toB: fetched(30), toC: fetched(230)}, wantOneTime: flows{"a>c": 200}},
		"a leader change":           {traffic: Traffic{toB: fetched(30), toC: fetched(10), fromB: fetched(20)}},
		"a log that is compacted":   {traffic: Traffic{producer: fetched(90), toB: fetched(90), toC: fetched(90)}},
		"a consumer that refetches": {traffic: Traffic{consumer: fetched(230)}},
	} {
		var m Measurement
		total := megabytes(tc.traffic, Replicate)["a>c"] + megabytes(tc.traffic, Consume)["a>b"]
		m.AddInterval(Interval{Brokers: map[int32]Usage{1: {Seconds: 10, Traffic: tc.traffic}}})
		summary := m.Summarize(threeZones(cluster.SelectorNone))

		oneTime := megabytes(summary.OneTime, Replicate)
		maps.Copy(oneTime, megabytes(summary.OneTime, Consume))
		assert.Equal(t, fmt.Sprint(tc.wantOneTime), fmt.Sprint(oneTime), name)
		steady := megabytes(summary.Rates, Replicate)["a>c"] + megabytes(summary.Rates, Consume)["a>b"]
		assert.InDelta(t, total, 10*steady+oneTime["a>b"]+oneTime["a>c"], 0.01, "%s: no byte is lost", name)
	}
}
