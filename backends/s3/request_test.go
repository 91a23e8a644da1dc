package s3

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// The tests with servers all have a custom endpoint, so this checks those of AWS.
func TestResolveEndpoint(t *testing.T) {
	t.Setenv("AWS_CONFIG_FILE", os.DevNull)
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", os.DevNull)
	for _, c := range []struct{ bucket, dualStack, url, service string }{
		{"wal--usw2-az1--x-s3", "false", "https://wal--usw2-az1--x-s3.s3express-usw2-az1.us-west-2.amazonaws.com/", "s3express"},
		{"wal", "false", "https://wal.s3.us-west-2.amazonaws.com/", "s3"},
		{"wal", "true", "https://wal.s3.dualstack.us-west-2.amazonaws.com/", "s3"},
		{"wal.example", "false", "https://s3.us-west-2.amazonaws.com/wal.example/", "s3"},
	} {
		t.Setenv("AWS_USE_DUALSTACK_ENDPOINT", c.dualStack)
		b := &Bucket{options: Options{Bucket: c.bucket, Region: "us-west-2"}}
		var err error
		b.config, err = loadConfig(t.Context(), b.options)
		require.NoError(t, err)
		require.NoError(t, b.resolveEndpoint(t.Context()))
		require.Equal(t, []string{c.url, c.service, "us-west-2"}, []string{b.endpoint.base.String(), b.endpoint.service, b.endpoint.region})
	}
}
