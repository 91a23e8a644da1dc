package relay

import (
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

func TestRoutesAreExplained(t *testing.T) {
	for report, want := range map[string]string{
		``:                                "invalid routing configuration",
		`rule: TOPIC_RULE_INTERNAL`:       "internal topic",
		`rule: TOPIC_RULE_TOPIC_DISABLED`: "remote.wal.storage.enable=false",
		`rule: TOPIC_RULE_NONE leader_change_partitions: 1`:                               "not selected",
		`rule: TOPIC_RULE_LISTED`:                                                         "no follower in another rack has the relay enabled",
		`rule: TOPIC_RULE_LISTED relayed: true`:                                           "matches walbridge.relay.topics",
		`rule: TOPIC_RULE_TOPIC_ENABLED relayed: true`:                                    "remote.wal.storage.enable=true",
		`rule: TOPIC_RULE_LISTED relayed: true partitions: 3 leader_change_partitions: 1`: "1 of 3 partitions are direct",
	} {
		reported := topic{TopicTraffic: &walbridgev1.TopicTraffic{}}
		require.NoError(t, prototext.Unmarshal([]byte(report), reported.TopicTraffic))
		route := reported.route()
		require.Contains(t, route.Reason, want)
		require.Equal(t, reported.isWhollyRelayed(), route.Remedy == "", report)
	}
}

func TestLoadHasOnlyRelayedCrossAZTraffic(t *testing.T) {
	var report walbridgev1.TrafficReport
	require.NoError(t, prototext.Unmarshal([]byte(`interval_millis: 500
		topics {topic_id: "relayed........." name: "relayed" relayed: true bytes: 3000 eligible_bytes: 2000 partitions: 1
			followers {broker_id: 2} followers {broker_id: 3}}
		topics {topic_id: "direct.........." name: "direct" bytes: 9000 eligible_bytes: 9000 partitions: 1
			followers {broker_id: 2}}`), &report))
	md := &metadata{rack: "a", racks: map[int32]string{2: "b", 3: "a"}}
	tracker := topicTracker{logger: slog.New(slog.DiscardHandler)}
	now := time.Now()
	for range 100 {
		require.NoError(t, tracker.update(now, md, &report))
	}
	load := tracker.current(now).load
	require.InDelta(t, 4000, load.Rate, 1)
	require.InDelta(t, 1, load.Followers, 1e-9)
	routes := tracker.status(now)
	require.Equal(t, "direct", routes[0].Topic)
	require.InDelta(t, 6000, routes[1].BytesPerSecond, 1)

	require.Zero(t, tracker.current(now.Add(reportTTL)).load.Rate, "the report has expired")
	report.Topics[0].TopicId = nil
	require.ErrorContains(t, tracker.update(now, md, &report), "topic relayed: id of 0 bytes")
}

// The upload interval follows this rate, so one burst must not determine it.
func TestProduceRateIsSmoothed(t *testing.T) {
	first := topic{}.add(&walbridgev1.TopicTraffic{Bytes: 500}, 500*time.Millisecond)
	require.InDelta(t, 221, first.bytesPerSecond, 1, "1,000 bytes per second for a quarter of the time constant")
}

func TestOnlyOtherKnownRacksAreCrossAZ(t *testing.T) {
	md := &metadata{rack: "a", racks: map[int32]string{2: "b", 3: "a"}}
	require.True(t, md.isCrossAZ(2))
	require.False(t, md.isCrossAZ(3))
	require.False(t, md.isCrossAZ(4))
}
