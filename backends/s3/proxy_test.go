package s3_test

import (
	"testing"

	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/backends/s3/s3test"
)

func TestForeignResponses(t *testing.T) {
	for name, kind := range map[string]s3test.Kind{"page": s3test.ProxyPage, "empty": s3test.ProxyEmpty, "404": s3test.ProxyNotFound} {
		runVirtual(t, name, func(t *testing.T) {
			server, b := openExpress(t, s3test.Options{Bucket: "regional"})
			server.Inject(s3test.Fault{Kind: kind, Times: -1})
			backendtest.WantUnavailable(t, b, "a")
		})
	}
}
