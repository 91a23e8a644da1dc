package file_test

import (
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/file"
	"github.com/walbridge/walbridge/backends/file/filetest"
	"github.com/walbridge/walbridge/command/recovery/recoverytest"
)

// A file system does not throttle, but a soft NFS mount fails with EIO while its server is away.
func TestConformanceOfRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, err := file.Open(t.Context(), filetest.Dir(t))
		require.NoError(t, err)
		defer b.Close()
		plan := faulty.NewPlan(1)
		recoverytest.RunWithFailure(t, faulty.Wrap(b, plan), func(op faulty.Op) func() {
			plan.Set(faulty.Faults{Fail: 1, Err: syscall.EIO}, op)
			return func() { plan.Set(faulty.Faults{}, op) }
		})
	})
}
