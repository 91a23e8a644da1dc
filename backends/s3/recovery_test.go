package s3_test

import (
	"testing"

	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/command/recovery/recoverytest"
)

func TestConformanceOfRecovery(t *testing.T) {
	ops := map[faulty.Op]string{faulty.List: s3test.ListObjects, faulty.Read: s3test.GetObject}
	for name, kind := range map[string]s3test.Kind{"throttling": s3test.SlowDown, "outage": s3test.Internal} {
		runVirtual(t, name, func(t *testing.T) {
			server, b := openExpress(t, s3test.Options{})
			recoverytest.RunWithFailure(t, b, func(op faulty.Op) func() {
				server.Inject(s3test.Fault{Op: ops[op], Kind: kind, Times: -1})
				return func() { server.Heal() }
			})
		})
	}
}
