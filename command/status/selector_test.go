package status

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

func TestStatusListsConsumersOnLeaders(t *testing.T) {
	var status walbridgev1.GetStatusResponse
	require.NoError(t, prototext.Unmarshal([]byte(`relay {
		selectors {key: 1 value {events {reason: SELECTOR_REASON_UNKNOWN_LIBRARY client_id: "web\n$(id)" software: "unknown unknown"
			topic: "clicks" seconds_ago: 75.5}}}
		selectors {key: 2 value {events {reason: SELECTOR_REASON_BEHIND client_id: "billing" software: "sarama 1.62.0"
			zone: "west" topic: "orders" seconds_ago: 3}}}}`), &status))
	var out strings.Builder
	require.NoError(t, WriteText(&out, &status, TextOptions{WholeCluster: true}))
	require.Contains(t, strings.Join(strings.Fields(out.String()), " "), "WHEN CONSUMER LIBRARY ZONE TOPIC BROKER REASON "+
		`3s ago billing sarama 1.62.0 west orders 2 sent back: the follower fell behind its leader `+
		`1m15s ago "web\n\x24\x28id\x29" unknown "" clicks 1 not redirected: the library is not known to be safe`)
}

func TestStatusExplainsAMisspelledZoneOnce(t *testing.T) {
	out := render(t, TextOptions{WholeCluster: true}, `relay {selectors {key: 1 value {
		events {reason: SELECTOR_REASON_NO_REPLICA_IN_ZONE client_id: "web" zone: "zone-a " topic: "clicks"}
		events {reason: SELECTOR_REASON_NO_REPLICA_IN_ZONE client_id: "billing" zone: "zone_a" topic: "orders"}}}}`)
	require.Contains(t, out, `"zone-a " clicks 1 not redirected: no replica in its zone`)
	require.Equal(t, 1, strings.Count(out, `# see "No replica in the zone"`))
}

func TestStatusDescribesEverySelectorReason(t *testing.T) {
	for number, name := range walbridgev1.SelectorReason_name {
		if number != 0 {
			require.Contains(t, selectorReasons, walbridgev1.SelectorReason(number), name)
		}
	}
}
