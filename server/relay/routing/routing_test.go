package routing_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/routing"
)

const interval = 500 * time.Millisecond

// TestRouting runs testdata/routes, which describes its syntax. The flag -rewrite updates the expected results.
func TestRouting(t *testing.T) {
	var routes map[routing.TopicID]routing.Route
	var first routing.TopicID
	changes := 0
	datadriven.RunTest(t, "testdata/routes", func(t *testing.T, d *datadriven.TestData) string {
		require.Contains(t, []string{"start", "continue"}, d.Cmd)
		if d.Cmd == "start" {
			routes, changes = nil, 0
		}
		minRate, repeat := 12.8, 1
		d.MaybeScanArgs(t, "min-rate", &minRate)
		d.MaybeScanArgs(t, "repeat", &repeat)
		policy := routing.Policy{Auto: !d.HasArg("no-auto"), MinRate: func(followers float64) float64 { return minRate * 1e6 / followers }}
		for line := range strings.Lines(strings.Repeat(d.Input+"\n", repeat)) {
			fields := strings.Split(strings.TrimSpace(line), " | ")
			duration, err := time.ParseDuration(fields[0])
			require.NoError(t, err)
			samples := map[routing.TopicID]routing.Sample{}
			for i, topic := range fields[1:] {
				samples[routing.TopicID{byte(i)}] = parseSample(t, topic)
			}
			for range duration / interval {
				wasRelayed := routes[first].Relayed
				if routes = policy.Decide(routes, samples, interval); routes[first].Relayed != wasRelayed {
					changes++
				}
			}
		}
		if len(routes) == 0 {
			return "no routes"
		}
		r := routes[first]
		result := fmt.Sprintf("relayed=%t selectable=%t changes=%d\nreason: %s\n", r.Relayed, r.Selectable, changes, r.Reason)
		if r.Remedy != "" {
			require.False(t, r.Relayed && r.DirectPartitions == 0, "a relayed topic has a remedy: %+v", r)
			result += "remedy: " + r.Remedy
		}
		return result
	})
}

func parseSample(t *testing.T, text string) routing.Sample {
	s := routing.Sample{Rule: walbridgev1.TopicRule_TOPIC_RULE_NONE, Followers: 2, Partitions: 3}
	var rate float64
	numbers := map[string]any{"rate": &rate, "followers": &s.Followers, "latency-bound": &s.LatencyBound, "leader-changes": &s.LeaderChanges}
	for field := range strings.FieldsSeq(text) {
		switch key, value, _ := strings.Cut(field, "="); key {
		case "rule":
			require.Contains(t, walbridgev1.TopicRule_value, "TOPIC_RULE_"+value)
			s.Rule = walbridgev1.TopicRule(walbridgev1.TopicRule_value["TOPIC_RULE_"+value])
		case "producer":
			s.Producer = &value
		default:
			_, err := fmt.Sscan(value, numbers[key])
			require.NoError(t, err, field)
		}
	}
	s.Bytes = uint64(rate * 1e6 * interval.Seconds())
	s.EligibleBytes = s.Bytes * uint64(s.Partitions-s.LatencyBound-s.LeaderChanges) / uint64(s.Partitions)
	return s
}

func TestProducerRemedy(t *testing.T) {
	datadriven.RunTest(t, "testdata/remedies", func(t *testing.T, d *datadriven.TestData) string {
		var p walbridgev1.Producer
		require.NoError(t, prototext.Unmarshal([]byte(d.Input), &p))
		return routing.Remedy(&p)
	})
}
