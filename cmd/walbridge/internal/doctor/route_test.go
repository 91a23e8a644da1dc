package doctor

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/config"
)

// Buckets with the same path share their findings, and a route that cannot be checked is not a problem.
func TestRouteChecks(t *testing.T) {
	for key, value := range map[string]string{
		"HTTPS_PROXY": "http://proxy:3128", "NO_PROXY": "localhost", "AWS_EC2_METADATA_DISABLED": "true",
		"AWS_CONFIG_FILE": t.TempDir() + "/none", "AWS_PROFILE": "", "AWS_ENDPOINT_URL": "",
	} {
		t.Setenv(key, value)
	}
	ck := &checker{config: &config.Config{Zones: []config.Zone{
		{URL: "s3://wal--use1-az4--x-s3?region=us-east-1"}, {URL: "s3://wal--use1-az5--x-s3?region=us-east-1"},
		{URL: "file:///srv/wal"},
	}}}
	ck.startRouteChecks(t.Context())()
	require.Len(t, ck.findings, 2)
	route, proxy := ck.findings[0], ck.findings[1]
	require.Equal(t, backends.Warning, route.Verdict)
	require.Contains(t, route.Detail, "not checked")
	require.Contains(t, route.Remedy, "com.amazonaws.us-east-1.s3express")
	require.Equal(t, backends.Warning, proxy.Verdict)
	require.Contains(t, proxy.Detail, "HTTP proxy proxy:3128")
}
