//go:build integration && release

package daemon_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/hostile"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/internal/sim"
)

// With the default limits, a hostile local client can neither fail the uploads on an established connection nor
// exhaust the daemon's memory. `make bench ONLY=daemon` measures its effect on upload latency.
func TestHostileClients(t *testing.T) {
	// No attack uses the relay's buffers, but garbage may fill their share of the memory limit.
	d := startDaemon(t, "relay: {buffer_size: 16MiB}\n")
	target := hostile.Target{Daemon: d, ClusterID: clusterID, Seed: sim.Seed(t)}
	_, warmUpErr := target.Upload(t.Context(), 25) // establishes the connection
	require.NoError(t, warmUpErr)
	for _, attack := range hostile.Attacks {
		t.Run(attack.Name, func(t *testing.T) {
			writeFile(t, fmt.Sprintf("/proc/%d/clear_refs", d.PID()), "5") // resets the peak RSS; see proc(5)
			_, err := target.UploadDuring(t.Context(), attack, 600)
			require.NoError(t, err)
			require.NoError(t, d.ExitErr())
			peak, err := process.PeakMemory(d.PID())
			require.NoError(t, err)
			t.Logf("peak RSS: %d MiB", peak>>20)
			require.LessOrEqual(t, peak, int64(512<<20), "peak RSS")
		})
	}
}
