package process_test

import (
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/process"
)

// The runtime counts only the CPUs that the process may use. To tell them from the machine's, run this test under taskset.
func TestReadCPUsCountsAllowedCPUs(t *testing.T) {
	cpus, err := process.ReadCPUs()
	require.NoError(t, err)
	require.LessOrEqual(t, cpus.Count, runtime.NumCPU())
}
