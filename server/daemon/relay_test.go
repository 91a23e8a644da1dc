package daemon_test

import (
	"testing"
	"time"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/daemon"
	"github.com/walbridge/walbridge/server/incarnation"
	"github.com/walbridge/walbridge/server/relay"
	"github.com/walbridge/walbridge/server/relay/cost"
)

// A daemon with a relay claims two incarnations. Status shows the higher one; otherwise doctor would report a second
// daemon.
func TestRelayIsNoSecondDaemon(t *testing.T) {
	r := start(t, func(o *daemon.Options) {
		o.Relay = relay.Options{
			Listen: "127.0.0.1:0", StoreTimeout: time.Second, BufferSize: 1 << 20, Policy: cost.Policy{Requests: 1, MinObjectSize: 1},
		}
	})
	status, err := r.client.GetStatus(t.Context(), &walbridgev1.GetStatusRequest{})
	if err != nil {
		t.Fatal(err)
	}
	last, _, err := incarnation.Last(t.Context(), r.zones[0], cluster, broker)
	if err != nil || last != status.GetIncarnation() {
		t.Errorf("the last incarnation is %d, status shows %d; %v", last, status.GetIncarnation(), err)
	}
}
