package doctor

import (
	"archive/zip"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/file/filetest"
	"github.com/walbridge/walbridge/backends/gcs/gcstest"
	"github.com/walbridge/walbridge/backends/registry"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/config"
)

// runWithZones runs all checks on file buckets named a, b, ..., and returns one line per finding.
func runWithZones(t *testing.T, broker int, dirs ...string) (out string) {
	t.Helper()
	for _, f := range Run(t.Context(), fileConfig(t, broker, dirs...), Options{}) {
		out += fmt.Sprintf("%v %s: %s\n", f.Verdict, f.Check, f.Detail)
	}
	return out
}

func fileConfig(t *testing.T, broker int, dirs ...string) *config.Config {
	t.Helper()
	text := fmt.Sprintf("cluster_id: c\nbroker_id: %d\nlisten: unix:///nonexistent\nzones:\n", broker)
	for i, dir := range dirs {
		text += fmt.Sprintf("  - {name: %c, url: \"file://%s\"}\n", 'a'+i, dir)
	}
	c, err := config.Parse("w.yaml", []byte(text), nil, registry.Validate)
	require.NoError(t, err)
	return c
}

func TestSwappedZones(t *testing.T) {
	a, b, c := filetest.Dir(t), filetest.Dir(t), filetest.Dir(t)
	const swapped = "call this bucket"
	require.NotContains(t, runWithZones(t, 1, a, b, c), swapped)
	runWithZones(t, 3, a, b, c)
	out := runWithZones(t, 2, b, a, c)
	require.Contains(t, out, "warning zone a: brokers 1, 3 call this bucket b")
	require.Contains(t, out, "warning zone b: brokers 1, 3 call this bucket a")
	require.Equal(t, 2, strings.Count(out, swapped), out)
	for _, broker := range []int{2, 1} {
		require.NotContains(t, runWithZones(t, broker, a, b, c), swapped, "broker %d after the correction", broker)
	}
}

func TestRestoreOnAnotherHost(t *testing.T) {
	dir := filetest.Dir(t)
	markers := filepath.Join(dir, "c", "1", "epochs")
	require.NoError(t, os.MkdirAll(markers, 0o700))
	localHost, err := os.Hostname()
	require.NoError(t, err)
	for epoch, host := range []string{localHost, "new-host"} {
		require.NotContains(t, runWithZones(t, 1, dir), "was restored")
		marker := filepath.Join(markers, fmt.Sprintf("%019d-restore", epoch+1))
		require.NoError(t, os.WriteFile(marker, fmt.Appendf(nil, `{"host":%q,"started":"today"}`, host), 0o600))
	}
	require.Contains(t, runWithZones(t, 1, dir), `broker 1 was restored on host "new-host" at "today"`)
}

func TestAgentReport(t *testing.T) {
	jar := filepath.Join(t.TempDir(), "agent.jar")
	f, err := os.Create(jar)
	require.NoError(t, err)
	defer f.Close()
	z := zip.NewWriter(f)
	manifest, err := z.Create("META-INF/MANIFEST.MF")
	require.NoError(t, err)
	fmt.Fprint(manifest, "Manifest-Version: 1.0\r\nImplementation-Version: 1.2.0\r\n")
	require.NoError(t, z.Close())
	report := func(version string) *walbridgev1.AgentStatus {
		return &walbridgev1.AgentStatus{State: &walbridgev1.AgentState{AgentVersion: version}}
	}
	for _, tc := range []struct {
		name   string
		status *walbridgev1.AgentStatus
		want   string // the only warning or problem
	}{
		{"healthy", report("1.2.0"), ""},
		{"outdated agent", report("1.1.0"), "problem: running agent 1.1.0, but " + jar + " is 1.2.0"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			ck := checker{Options: Options{AgentJar: jar}, config: &config.Config{ClusterID: "c", BrokerID: 1}}
			ck.checkBroker(&walbridgev1.GetStatusResponse{AgentConnected: true, Agent: tc.status})
			var bad []string
			for _, f := range ck.findings {
				if f.Verdict != backends.OK {
					bad = append(bad, fmt.Sprintf("%s: %s", f.Verdict, f.Detail))
					require.NotEmpty(t, f.Remedy, f.Detail)
				}
			}
			if tc.want == "" {
				require.Empty(t, bad)
			} else {
				require.Len(t, bad, 1)
				require.Contains(t, bad[0], tc.want)
			}
		})
	}
}

func TestStoppedDaemon(t *testing.T) {
	ck := checker{config: &config.Config{Listen: "unix:///nonexistent"}}
	ck.checkDaemon(t.Context())
	require.Len(t, ck.findings, 1)
	require.Contains(t, ck.findings[0].Detail, "the daemon is not running")
}

func TestRelayProblemsFail(t *testing.T) {
	var ck checker
	status := &walbridgev1.RelayStatus{HasSession: true, Health: &walbridgev1.RelayHealth{}}
	ck.checkRelay(status)
	require.Zero(t, CountProblems(ck.findings))
	status.Health.Problems = []*walbridgev1.RelayProblem{{
		Leaders: []int32{4}, Followers: []int32{1, 2},
		Cause: &walbridgev1.RelayCause{Detail: "refused", Remedy: "start it"},
	}}
	ck.checkRelay(status)
	require.Equal(t, []backends.Finding{
		{Verdict: backends.Problem, Check: "relay", Detail: "leader 4, followers 1, 2: refused", Remedy: "start it"},
	}, ck.findings[1:])
}

func TestGCSRules(t *testing.T) {
	for name, tc := range map[string]struct {
		rules   gcstest.Rules
		verdict backends.Verdict
		want    string
	}{
		"none":           {},
		"expiration":     {gcstest.Rules{ExpirationDays: 3650}, backends.Problem, "a lifecycle rule deletes objects after 87600h"},
		"transition":     {gcstest.Rules{TransitionTo: "NEARLINE"}, backends.Problem, "moves objects to the storage class NEARLINE"},
		"storage class":  {gcstest.Rules{StorageClass: "ARCHIVE"}, backends.Problem, "storage class is ARCHIVE"},
		"legacy default": {rules: gcstest.Rules{StorageClass: "REGIONAL"}},
		"soft delete":    {gcstest.Rules{SoftDeleteRetention: time.Hour}, backends.Warning, "soft delete enabled for 1h"},
		"versioning":     {gcstest.Rules{Versioning: true}, backends.Warning, "noncurrent versions"},
	} {
		t.Run(name, func(t *testing.T) {
			server, err := gcstest.Start(gcstest.Options{Regional: []string{"bucket"}, Rules: tc.rules})
			require.NoError(t, err)
			defer server.Stop()
			t.Setenv("STORAGE_EMULATOR_HOST_GRPC", server.Address())
			c := config.Default()
			c.Timeouts.Write = config.Duration(time.Minute) // A busy machine must not cause a finding.

			findings := CheckBucket(t.Context(), c, config.Zone{Name: "a", URL: "gs://bucket"})
			findings = slices.DeleteFunc(findings, func(f backends.Finding) bool { return f.Verdict == backends.OK })
			if tc.want == "" {
				require.Empty(t, findings)
				return
			}
			require.Len(t, findings, 1)
			require.Equal(t, tc.verdict, findings[0].Verdict)
			require.Contains(t, fmt.Sprint(findings), tc.want)
		})
	}
}

func TestArchiveMustBeRegional(t *testing.T) {
	server, err := gcstest.Start(gcstest.Options{Zonal: []string{"rapid"}, Regional: []string{"standard"}})
	require.NoError(t, err)
	defer server.Stop()
	t.Setenv("STORAGE_EMULATOR_HOST_GRPC", server.Address())
	for zone, problems := range map[config.Zone]int{
		{Name: config.ArchiveName, URL: "gs://rapid"}:    1,
		{Name: config.ArchiveName, URL: "gs://standard"}: 0,
		{Name: "a", URL: "gs://rapid"}:                   0,
	} {
		findings := CheckBucket(t.Context(), config.Default(), zone)
		require.Equal(t, problems, CountProblems(findings), "%v: %v", zone, findings)
	}
}

// A sidecar's image does not contain the jar.
func TestAgentVersionWithoutJar(t *testing.T) {
	reporting := func(version string) *walbridgev1.GetStatusResponse {
		return &walbridgev1.GetStatusResponse{AgentConnected: true, Agent: &walbridgev1.AgentStatus{State: &walbridgev1.AgentState{AgentVersion: version}}}
	}
	for status, want := range map[*walbridgev1.GetStatusResponse]backends.Verdict{
		nil:                backends.Skipped,
		reporting("1.2.0"): backends.OK,
		reporting("1.1.0"): backends.Problem,
		{}:                 backends.Skipped,
	} {
		ck := &checker{Options: Options{Version: "1.2.0", AgentJar: "/nonexistent"}}
		ck.checkAgentVersion(status)
		require.Equal(t, want, ck.findings[0].Verdict, ck.findings)
	}
}

func TestJarWithoutManifestIsAProblem(t *testing.T) {
	jar, err := os.Create(filepath.Join(t.TempDir(), "agent.jar"))
	require.NoError(t, err)
	require.NoError(t, zip.NewWriter(jar).Close())
	require.NoError(t, jar.Close())

	ck := &checker{Options: Options{Version: "1.2.0", AgentJar: jar.Name()}}
	ck.checkAgentVersion(nil)
	require.Equal(t, backends.Problem, ck.findings[0].Verdict, ck.findings)
}
