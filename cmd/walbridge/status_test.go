package main

import (
	"bytes"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

func TestPrintStatus(t *testing.T) {
	var refusals []*walbridgev1.IneligiblePartition
	for i := range int32(25) {
		refusals = append(refusals, &walbridgev1.IneligiblePartition{Topic: "orders", Partition: proto.Int32(i), Reason: "it is compacted"})
	}
	for _, tc := range []struct {
		name string
		s    *walbridgev1.GetStatusResponse
		want []string
	}{
		{"no report", &walbridgev1.GetStatusResponse{}, []string{"agent", "has not reported"}},
		{"waiting", &walbridgev1.GetStatusResponse{WaitingFor: "a quorum of zones: zone a"}, []string{"waiting for", "a quorum of zones: zone a"}},
		{"another broker", &walbridgev1.GetStatusResponse{Agent: &walbridgev1.AgentStatus{IdentityMismatch: "copy from broker 2"}},
			[]string{"rejected", "copy from broker 2", "has not reported"}},
		{"report", &walbridgev1.GetStatusResponse{Agent: &walbridgev1.AgentStatus{Report: &walbridgev1.AgentReport{
			AgentVersion: "1.2", KafkaVersion: "4.0.2", Partitions: 12, LagRecords: 34, IneligiblePartitions: refusals, Unrestorable: []string{"clicks-1", "clicks-2"},
		}}}, []string{"still being stored: clicks-1, clicks-2", "1.2 in Kafka 4.0.2", "12 selected partitions, 34 records", "orders-0 is not uploaded: it is compacted", "and 5 more"}},
		{"conflict", &walbridgev1.GetStatusResponse{Agent: &walbridgev1.AgentStatus{Report: &walbridgev1.AgentReport{
			ConflictingTopics: []string{"orders"},
		}}}, []string{"conflict: excluded topics", "durable acks: orders"}},
		{"relay", &walbridgev1.GetStatusResponse{Relay: &walbridgev1.RelayStatus{Listen: "0.0.0.0:9478", Peers: []*walbridgev1.RelayPeer{
			{BrokerId: 2, FallbackReason: "both brokers are in the same rack"},
			{BrokerId: 3, StoredBytes: 50 << 20, InlineBytes: map[string]uint64{"store_timeout": 20 << 10, "below_min_size": 100}, Reads: 7, ReadBytes: 99},
		}}}, []string{
			"broker 2", "directly: both brokers are in the same rack", "through the store, for relayed topics; 99 bytes in 7 reads",
			"it fetched 50.0 MiB through the store", "20.0 KiB (the store was slow), 100 bytes (too little to fill an object) without it",
		}},
		{"routes", &walbridgev1.GetStatusResponse{Relay: &walbridgev1.RelayStatus{
			Peers:         []*walbridgev1.RelayPeer{{BrokerId: 2, FollowerCooldownReason: "fallback for 4 s: a fetch is overdue"}},
			RoutingConfig: &walbridgev1.RoutingConfig{Exclude: "*-pii", Error: "Invalid value"},
			Routes: []*walbridgev1.TopicRoute{
				{Topic: "clicks", Relayed: true, Reason: "high volume", BytesPerSecond: 20e6}, {Topic: "orders", Reason: "acks=all"},
			},
		}}, []string{
			"walbridge.topics.exclude=*-pii", "all topics are direct: Invalid value",
			"from this broker directly: fallback for 4 s", "clicks  20.00 MB/s  relayed  high volume", "orders  0.00 MB/s   direct   acks=all",
		}},
		{"savings", &walbridgev1.GetStatusResponse{Relay: &walbridgev1.RelayStatus{
			Savings: &walbridgev1.RelaySavings{AvoidedBytes: 50 << 20, CrossAzBytes: 20 << 10, DollarsPerHour: proto.Float64(0.384)},
			Zones:   []*walbridgev1.RelayZone{{Name: "a", Frames: 3, Bytes: 300 << 10, Reads: 7, ReadBytes: 20 << 20}},
			Topics:  []*walbridgev1.RelayTopic{{TopicId: "x", Name: "orders", StoredBytes: 40 << 20, InlineBytes: 12}, {StoredBytes: 7}},
		}}, []string{
			"50.0 MiB did not cross zones, 20.0 KiB did", "$0.38 an hour",
			"zone a: 300.0 KiB written in 3 requests, 100.0 KiB on average; 20.0 MiB read in 7 requests",
			"topic orders", "40.0 MiB through the store, 12 bytes from the leader", "topic all others",
		}},
		{"unknown prices", &walbridgev1.GetStatusResponse{Relay: &walbridgev1.RelayStatus{
			Savings: &walbridgev1.RelaySavings{UnknownPrices: []string{"write_1000", "read_gb"}},
		}}, []string{"dollars unknown: put these prices into a file and set relay.prices to it: write_1000, read_gb"}},
		{"on Azure", &walbridgev1.GetStatusResponse{Relay: &walbridgev1.RelayStatus{
			Savings: &walbridgev1.RelaySavings{CrossAzFree: true},
		}}, []string{"no money: traffic between zones costs nothing here"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var out bytes.Buffer
			if err := printStatus(&out, tc.s, "text"); err != nil {
				t.Fatal(err)
			}
			for _, want := range tc.want {
				if !strings.Contains(out.String(), want) {
					t.Errorf("%q is missing in:\n%s", want, out.String())
				}
			}
		})
	}
}
