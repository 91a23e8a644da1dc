//go:build integration && release

package recovery_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// Broker 1 leads no selected partition when its daemon stops, and then gets a new topic.
func TestTopicOfASilentBroker(t *testing.T) {
	ctx := t.Context()
	old := fixture.Start(t, testbed.Config{Zones: 2, Upload: "known,fresh"})
	c := fixture.Start(t, testbed.Config{Zones: 1, Stock: true})
	silent, zone := old.Zones[0], old.Zones[1]
	values := numbered("record-", 10, 0)
	createTopic(t, old, "known", 2)
	produceRecords(t, old, recordsAt("known", time.Now(), values))
	awaitMoment(t, old)

	silent.Daemon.Kill()
	createTopic(t, old, "fresh", 1)
	produceRecords(t, old, recordsAt("fresh", time.Now(), values))
	triggerPins(t, old, 2)
	awaitVerify(t, zone, 3, "fresh-0")
	replay := []string{"backup", "replay", "--all-topics", "--bootstrap-server", c.Zones[0].Broker.Address()}
	out, err := zone.Daemon.Run(ctx, replay...)
	t.Logf("%s", out)
	require.Equal(t, 3, exitCode(err))
	require.Contains(t, string(out), "POSSIBLE DATA LOSS: fresh-0")
	require.Equal(t, values, readValues(t, c, "known", 0))

	require.NoError(t, silent.Daemon.Start(ctx))
	awaitVerify(t, zone, 0, "2 topics")
	out, err = zone.Daemon.Run(ctx, replay...)
	require.NoError(t, err, "%s", out)
	require.Equal(t, values, readValues(t, c, "fresh", 0))
}
