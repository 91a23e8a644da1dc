package ledger

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

const (
	produce = walbridgev1.Direction_DIRECTION_PRODUCE
	consume = walbridgev1.Direction_DIRECTION_CONSUME
)

type (
	account  = walbridgev1.TrafficLedger
	entry    = walbridgev1.TrafficEntry
	counters = walbridgev1.TrafficCounters
)

func TestApplications(t *testing.T) {
	for clientID, want := range map[string]string{
		"checkout":                             "checkout",
		"checkout-7d9f8c6b5d-x2b4z":            "checkout",
		"checkout-7d9f8c6b5d-x2b4z-producer-1": "checkout",
		"fluent-bit-x2b4z":                     "fluent-bit",
		"cdc-mssql":                            "cdc-mssql",
		"cdc-pgsql-0":                          "cdc-pgsql",
		"ingest-https-x2b4z":                   "ingest-https",
		"ledger-3":                             "ledger",
		"consumer-billing-12":                  "consumer-billing",
		"api@10.0.3.17":                        "api",
		"api-ip-10-0-3-17.ec2.internal":        "api",
		"worker_3f2a9c1d77aa":                  "worker",
		"kafka-python-2.0.2":                   "kafka-python",
		"s3-sink-v2":                           "s3-sink-v2",
		"orders-events":                        "orders-events",
		"":                                     "",
		"enrich-1b9d6bcd-bbfd-4b2d-9b5d-ab8dfbbd4bed-StreamThread-1-consumer": "enrich",
	} {
		assert.Equal(t, Application{Name: want}, NewApplication("ANONYMOUS", clientID), clientID)
	}
	assert.Equal(t, "producer (alice)", NewApplication("alice", "producer-1").String())
}

func TestMeter(t *testing.T) {
	// A total has no client.
	entries := func(id, bytes uint64, client string) []*entry {
		return []*entry{{Id: id, Direction: produce, Zone: "b", Topic: client, ClientId: client, Counters: &counters{Bytes: bytes}}}
	}
	rest := Key{Direction: Produce, BrokerZone: "a", PeerZone: "b"}
	listed := rest
	listed.Topic = "x"
	listed.Client.Name = "x"
	var m Meter
	for _, step := range []struct {
		name                 string
		account              *account
		wantListed, wantRest float64
	}{
		{"the first account", &account{Seconds: 100, Totals: entries(1, 5000, ""), Entries: entries(2, 4000, "x")}, 0, 0},
		{"a total ahead of its entry", &account{Seconds: 110, Totals: entries(1, 5300, ""), Entries: entries(2, 4200, "x")}, 200, 0},
		{"an eviction", &account{Evictions: 1, Totals: entries(1, 5600, ""), Entries: entries(3, 100, "x")}, 100, 200},
		{"an entry ahead of its total", &account{Evictions: 2, Totals: entries(1, 5650, ""), Entries: entries(3, 200, "x")}, 100, 0},
		{"the total catches up", &account{Evictions: 3, Totals: entries(1, 5710, ""), Entries: entries(3, 200, "x")}, 0, 10},
		{"a restart", &account{Instance: 1, Totals: entries(1, 7, ""), Entries: entries(3, 7, "x")}, 7, 0},
	} {
		step.account.BrokerZones = map[int32]string{0: "a"}
		traffic := m.Add(map[int32]*account{0: step.account}).Brokers[0].Traffic
		assert.Equal(t, step.wantListed, traffic[listed][RecordBytes], step.name)
		assert.Equal(t, step.wantRest, traffic[rest][RecordBytes], step.name)
	}
}

func TestMeasurementIsBounded(t *testing.T) {
	var m Measurement
	m.AddPoll(Poll{Accounts: map[int32]*account{0: {}}})
	a := &account{Seconds: 1}
	for i := range 2 * maxKeysPerBroker {
		a.Entries = append(a.Entries, &entry{Direction: produce, Topic: fmt.Sprint("t", i), Counters: &counters{Bytes: 1}})
	}
	m.AddPoll(Poll{Accounts: map[int32]*account{0: a}})
	require.Len(t, m.Rates(), maxKeysPerBroker+1)
	require.EqualValues(t, maxKeysPerBroker, m.Rates()[Key{Direction: Produce}][RecordBytes])
}

func TestDoubts(t *testing.T) {
	const spark, java = "consumer-spark-1b9d6bcd-bbfd-4b2d-9b5d-ab8dfbbd4bed-executor-1", "apache-kafka-java 4.4.0"
	// sighting is a client's traffic at the broker in a zone. Its address is named after the address's zone.
	type sighting struct{ broker, address, rack string }
	local := []sighting{{"a", "a", ""}, {"b", "b", ""}}
	fleet := []sighting{{"a", "a", ""}, {"b", "a", ""}, {"a", "b", ""}, {"b", "b", ""}}
	both := []string{"a", "b"}
	for name, tc := range map[string]struct {
		client    *entry
		sightings []sighting
		want      []string
	}{
		"local to every broker":       {&entry{Direction: consume}, local, both},
		"in one zone":                 {&entry{Direction: consume}, fleet[:1], nil},
		"one UUID in several zones":   {&entry{Direction: consume, ClientId: spark}, fleet, nil},
		"fetches from followers":      {&entry{Direction: consume, Counters: &counters{AvoidedBytes: 1}}, local, nil},
		"local by client.rack":        {&entry{Direction: consume}, []sighting{{"a", "a", "a"}, {"b", "b", "b"}}, nil},
		"a wrong client.rack":         {&entry{Direction: consume}, []sighting{{"b", "a", "b"}}, nil},
		"a producer without KIP-1123": {&entry{Direction: produce}, local, both},
		"a rack-aware producer": {
			&entry{Direction: produce, Software: java, Counters: &counters{SampledBytes: 1, UnkeyedBytes: 1}}, local, nil,
		},
		"keyed records": {&entry{Direction: produce, Software: java, Counters: &counters{SampledBytes: 1}}, local, both},
	} {
		t.Run(name, func(t *testing.T) {
			// poll returns an interval with some clients like tc.client, and with a neighbor at the address "a".
			poll := func(neighborsBroker int32, principals ...string) Interval {
				zones := map[int32]string{'a': "a", 'b': "b"}
				accounts := map[int32]*account{'a': {Seconds: 1, BrokerZones: zones}, 'b': {Seconds: 1, BrokerZones: zones}}
				for _, principal := range principals {
					for _, s := range tc.sightings {
						e := proto.CloneOf(tc.client)
						proto.Merge(e, &entry{
							Topic: "t", Principal: principal, Zone: s.address, Address: s.address, AddressZone: s.address,
							Rack: s.rack, HasRack: s.rack != "", Counters: &counters{Bytes: 1},
						})
						accounts[int32(s.broker[0])].Entries = append(accounts[int32(s.broker[0])].Entries, e)
					}
				}
				accounts[neighborsBroker].Entries = append(accounts[neighborsBroker].Entries, &entry{
					Direction: produce, ClientId: "neighbor", Topic: "other", Zone: "a", Address: "a", AddressZone: "a", Counters: &counters{Bytes: 1},
				})
				var m Meter
				m.Add(map[int32]*account{'a': {}, 'b': {}})
				return m.Add(accounts)
			}
			assert.Empty(t, poll('a', "alice").DoubtfulAddresses, "one client id is no evidence about an address")
			assert.NotContains(t, poll('b', "alice", "bob").DoubtfulAddresses, "a", "the address has crossed zones")

			interval := poll('a', "alice", "bob")
			require.Equal(t, tc.want, interval.DoubtfulAddresses)
			for key := range interval.Brokers['a'].Traffic {
				if key.Topic == "other" {
					require.Equal(t, tc.want != nil, key.Spread == SpreadDoubtful, "a client that shares the address")
				}
			}
		})
	}
}

func TestWireBytes(t *testing.T) {
	n := Network{MTU: 1500}
	assert.InDelta(t, 14_480+15*52, n.WireBytes(Counters{RecordBytes: 14_480}), 1e-6, "ten segments and five ACKs")
	plain := Counters{RecordBytes: 100, ProtocolBytes: 100, Writes: 2}
	encrypted := plain.Plus(Counters{EncryptedWrites: 2})
	assert.InDelta(t, 2*tlsRecordOverhead, n.WireBytes(encrypted)-n.WireBytes(plain), 4)
}
