package doctor

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/s3/ec2test"
	"github.com/walbridge/walbridge/server/config"
)

// Buckets with the same path share their findings, and a route that cannot be checked is not a problem.
func TestRouteChecks(t *testing.T) {
	ec2test.Start(t, "HOST", "secret", ec2test.State{})
	for key, value := range map[string]string{
		"HTTPS_PROXY": "http://proxy:3128", "NO_PROXY": "localhost", "AWS_EC2_METADATA_DISABLED": "true",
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

// The host is in use1-az4.
func TestRouteVerdicts(t *testing.T) {
	zone := func(id string) config.Zone { return config.Zone{Name: id, URL: "s3://wal--" + id + "--x-s3"} }
	withHost := []config.Zone{zone("use1-az4"), zone("use1-az5")}
	withoutHost := []config.Zone{zone("use1-az5"), zone("use1-az6")}
	for name, tc := range map[string]struct {
		config config.Config
		subnet string
		proxy  string
		worst  backends.Verdict
		want   string
	}{
		"own bucket":            {config: config.Config{Zones: withHost, LocalZone: "use1-az4"}, want: "a gateway endpoint"},
		"zone without a bucket": {config: config.Config{Zones: withoutHost, LocalZone: "use1-az5"}, want: "which has no bucket"},
		"no local zone":         {config: config.Config{Zones: withoutHost}, want: "a gateway endpoint"},
		"wrong bucket": {
			config: config.Config{Zones: withHost, LocalZone: "use1-az5"}, worst: backends.Problem, want: "correct local_zone",
		},
		"NAT": {config: config.Config{Zones: withHost}, subnet: "subnet-b", worst: backends.Problem, want: "through nat-1"},
		"allowed NAT": {
			config: config.Config{Zones: withHost, Relay: config.Relay{AllowNATRoute: true}}, subnet: "subnet-b",
			worst: backends.Warning, want: "relay.allow_nat_route",
		},
		"proxy": {config: config.Config{Zones: withHost}, proxy: "http://proxy:3128", worst: backends.Warning, want: "NO_PROXY"},
	} {
		t.Run(name, func(t *testing.T) {
			ec2test.Start(t, "HOST", "secret", ec2test.State{Subnet: tc.subnet})
			t.Setenv("HTTPS_PROXY", tc.proxy)
			t.Setenv("NO_PROXY", "localhost")
			worst, text := backends.OK, ""
			for _, f := range CheckRoutes(t.Context(), &tc.config) {
				worst = max(worst, f.Verdict)
				text += f.Detail + "; " + f.Remedy + "\n"
			}
			require.Equal(t, tc.worst, worst, text)
			require.Contains(t, text, tc.want)
		})
	}
}
