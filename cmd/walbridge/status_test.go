package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

func TestPrintStatus(t *testing.T) {
	ineligible := strings.Repeat(` ineligible_partitions {topic: "orders" partition: 0 reason: "compacted"}`, 25)
	for _, tc := range []struct {
		name, status string // status is in protobuf text format
		want         []string
	}{
		{"no report", ``, []string{"agent has not reported"}},
		{"waiting", `waiting_for: "a quorum of buckets"`, []string{"waiting for a quorum of buckets"}},
		{"identity mismatch", `agent {identity_mismatch: "broker 2"}`, []string{"mismatch broker 2", "not reported"}},
		{"zone down", `zones {name: "a" url: "s3://a" state: ZONE_STATE_DOWN last_error: "denied" missing_objects: 2}`,
			[]string{"a down since", "s3://a", "denied", "WARNING reduced durability: 2 RF=1 objects"}},
		{"agent report", `agent {report {agent_version: "1.2" kafka_version: "4.0.2" partitions: 12 lag_records: 34
			unrestorable: ["clicks-1", "clicks-2"] conflicting_topics: "orders"` + ineligible + `}}`, []string{
			"1.2 on Kafka 4.0.2", "12 partitions, lag 34 records", "risk of data loss", "completes: clicks-1, clicks-2",
			"NOT UPLOADED REASON orders-0 compacted", "and 5 more", "conflict: excluded topics", "durable acks: orders",
		}},
		{"peers", `relay {peers {broker_id: 2 fallback_reason: "same rack" follower_cooldown_reason: "overdue"}
			peers {broker_id: 3 stored_bytes: 52428800 reads: 7 read_bytes: 99
			inline_bytes [{key: "store_timeout" value: 20480}, {key: "below_min_size" value: 100}]}}`, []string{
			"direct: same rack 3 99 bytes 7 0 0s available",
			"direct: overdue 3 50.0 MiB 20.1 KiB 0s below_min_size 100 bytes; store_timeout 20.0 KiB",
		}},
		{"routes", `relay {routing_config {exclude: "*-pii" error: "Invalid value"}
			routes {topic: "clicks" relayed: true reason: "high volume" bytes_per_second: 20e6}
			routes {topic: "orders" reason: "acks=all"}}`, []string{
			"walbridge.topics.exclude=*-pii", "all topics are direct: Invalid value",
			"clicks 20.00 MB/s relayed high volume", "orders 0.00 MB/s direct acks=all",
		}},
		{"savings", `relay {savings {avoided_bytes: 52428800 cross_az_bytes: 20480 dollars_per_hour: 0.384}
			zones {name: "a" frames: 3 bytes: 307200 reads: 7 read_bytes: 20971520}
			topics [{name: "orders" stored_bytes: 41943040 inline_bytes: 12}, {stored_bytes: 7}]}`, []string{
			"50.0 MiB avoided, 20.0 KiB transferred", "$0.38 per hour", "a 3 300.0 KiB 100.0 KiB 7 20.0 MiB",
			"orders 40.0 MiB 12 bytes (others) 7 bytes",
		}},
		{"unknown prices", `relay {savings {unknown_prices: ["write_1000", "read_gb"]}}`,
			[]string{"set relay.prices to a file with write_1000, read_gb"}},
		{"free cross-AZ traffic", `relay {savings {cross_az_free: true}}`, []string{"savings none"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var status walbridgev1.GetStatusResponse
			require.NoError(t, prototext.Unmarshal([]byte(tc.status), &status))
			var out bytes.Buffer
			require.NoError(t, printStatus(&out, &status, "text"))
			for _, want := range tc.want {
				require.Contains(t, strings.Join(strings.Fields(out.String()), " "), want)
			}
		})
	}
}
