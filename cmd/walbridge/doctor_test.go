package main

import (
	"archive/zip"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/walbridge/walbridge/backends/azure"
	"github.com/walbridge/walbridge/backends/gcs"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/segment/segmenttest"
)

// If two zones are swapped, doctor reports it on both brokers until it is corrected.
func TestDoctorNoticesSwappedZones(t *testing.T) {
	dir := t.TempDir()
	doctor := func(broker int, buckets ...string) string {
		text := fmt.Sprintf("cluster_id: c\nbroker_id: %d\nlisten: unix://%s/none\nzones:\n", broker, dir)
		for i, bucket := range buckets {
			path := filepath.Join(dir, bucket)
			if err := os.MkdirAll(path, 0o700); err != nil {
				t.Fatal(err)
			}
			text += fmt.Sprintf("  - {name: %c, url: \"file://%s\"}\n", 'a'+i, path)
		}
		path := filepath.Join(dir, "w.yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, stdout, _ := walbridge(t, "doctor", "--config", path)
		return stdout
	}
	const swapped = "call this bucket"
	if out := doctor(1, "A", "B", "C"); strings.Contains(out, swapped) {
		t.Errorf("a broker alone: %s", out)
	}
	doctor(3, "A", "B", "C")
	out := doctor(2, "B", "A", "C")
	for _, want := range []string{
		"warning  zone a: brokers 1, 3 call this bucket b", "warning  zone b: brokers 1, 3 call this bucket a",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("lacks %q: %s", want, out)
		}
	}
	if n := strings.Count(out, swapped); n != 2 {
		t.Errorf("%d zones, two are swapped: %s", n, out)
	}
	for _, broker := range []int{2, 1} {
		if out := doctor(broker, "A", "B", "C"); strings.Contains(out, swapped) {
			t.Errorf("broker %d after it was corrected: %s", broker, out)
		}
	}
}

// If the broker was restored on another host, this may be the old one.
func TestDoctorNoticesARestoreElsewhere(t *testing.T) {
	dir := t.TempDir()
	marks := filepath.Join(dir, "a", "c", "1", "epochs")
	if err := os.MkdirAll(marks, 0o700); err != nil {
		t.Fatal(err)
	}
	text := fmt.Sprintf("cluster_id: c\nbroker_id: 1\nlisten: unix://%s/none\nzones: [{name: a, url: \"file://%[1]s/a\"}]\n", dir)
	here, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	for epoch, host := range []string{"", here, "new-host"} {
		if host != "" {
			mark := fmt.Sprintf("%019d-restore", epoch)
			if err := os.WriteFile(filepath.Join(marks, mark), fmt.Appendf(nil, `{"host":%q,"started":"today"}`, host), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		path := filepath.Join(dir, "w.yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, out, _ := walbridge(t, "doctor", "--config", path)
		if got := strings.Contains(out, "broker 1 was restored on host new-host at today"); got != (host == "new-host") {
			t.Errorf("restored on %q: %s", host, out)
		}
	}
}

// Problems in the agent's report become findings.
func TestDoctorReadsTheAgentsReport(t *testing.T) {
	jar := filepath.Join(t.TempDir(), "agent.jar")
	f, err := os.Create(jar)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	z := zip.NewWriter(f)
	manifest, err := z.Create("META-INF/MANIFEST.MF")
	if err != nil {
		t.Fatal(err)
	}
	fmt.Fprint(manifest, "Manifest-Version: 1.0\r\nImplementation-Version: 1.2.0\r\n")
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	logs := t.TempDir()
	if err := segmenttest.LogDir(logs, "c", 1); err != nil {
		t.Fatal(err)
	}
	report := func(version string, logDirs ...string) *walbridgev1.AgentStatus {
		return &walbridgev1.AgentStatus{
			Time: timestamppb.Now(), Report: &walbridgev1.AgentReport{AgentVersion: version, LogDirs: logDirs},
		}
	}
	late := report("1.2.0", logs)
	late.Time = timestamppb.New(time.Now().Add(-time.Hour))
	for _, tc := range []struct {
		name   string
		status *walbridgev1.AgentStatus
		want   string // of the only finding that is not fine
	}{
		{"as it should be", report("1.2.0", logs), ""},
		{"no agent", nil, "warning: no agent has reported"},
		{"another broker", &walbridgev1.AgentStatus{IdentityMismatch: "broker 2 of cluster x"}, "problem: broker 2 of cluster x"},
		{"an old agent", report("1.1.0", logs), "problem: it runs agent 1.1.0, " + jar + " is 1.2.0"},
		{"silent", late, "warning: its agent has not reported for 1h0m0s"},
		{"no log directory", report("1.2.0", logs, "/nonexistent"), "/nonexistent: no such file"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			e := examination{agent: jar, config: &config.Config{ClusterID: "c", BrokerID: 1}}
			e.broker(tc.status, false)
			var bad []string
			for _, f := range e.findings {
				if f.Verdict != fine {
					bad = append(bad, fmt.Sprintf("%s: %s", f.Verdict, f.Detail))
				}
				if f.Verdict != fine && f.Do == "" {
					t.Errorf("%s: says not what to do", f.Detail)
				}
			}
			if tc.want == "" && len(bad) > 0 || tc.want != "" && (len(bad) != 1 || !strings.Contains(bad[0], tc.want)) {
				t.Errorf("got %q, want %q", bad, tc.want)
			}
		})
	}
}

// The certificates are for the relay if the daemon listens on a unix socket, so doctor needs none to ask it.
func TestDoctorNeedsNoCertificateForASocket(t *testing.T) {
	e := examination{config: &config.Config{
		Listen: "unix://" + filepath.Join(t.TempDir(), "none"), TLS: config.TLS{Certificate: "a.pem", Key: "a.key", CA: "ca.pem"},
	}}
	e.daemon(t.Context())
	if len(e.findings) != 1 || !strings.Contains(e.findings[0].Detail, "no answer at") {
		t.Errorf("%+v", e.findings)
	}
}

// An agent that is only connected for the relay reports nothing, and that is fine.
func TestDoctorKnowsAnAgentThatUploadsNothing(t *testing.T) {
	for _, s := range []*walbridgev1.AgentStatus{nil, {Report: &walbridgev1.AgentReport{}, Time: timestamppb.New(time.Unix(0, 0))}} {
		var e examination
		e.broker(s, true)
		if len(e.findings) != 1 || e.findings[0].Verdict != fine {
			t.Errorf("%+v", e.findings)
		}
	}
}

// Doctor says why fetches do not go through the store, and warns only if something is broken.
func TestDoctorLooksAtTheRelay(t *testing.T) {
	var e examination
	e.relay(&walbridgev1.RelayStatus{Peers: []*walbridgev1.RelayPeer{
		{BrokerId: 2, FallbackReason: "brokers talk TLS"}, {BrokerId: 3, FallbackReason: "brokers talk TLS"},
		{BrokerId: 4, FallbackReason: "connection refused", FallbackActive: true}, {BrokerId: 5},
	}})
	var got []string
	for _, f := range e.findings {
		got = append(got, string(f.Verdict)+" "+f.Detail)
	}
	text := strings.Join(got, "\n")
	for _, want := range []string{
		"leaders 2, 3 are direct: brokers talk TLS", "leaders 4 are direct: connection refused", "leaders 5 may go through",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("lacks %q:\n%s", want, text)
		}
	}
	if e.problems() != 0 || strings.Count(text, "warning") != 1 {
		t.Errorf("one warning is wanted:\n%s", text)
	}
}

func TestDoctorLooksAtAnAzureAccount(t *testing.T) {
	var e examination
	e.account("zone a", azure.Account{Premium: true, SKU: "Premium_ZRS"})
	if len(e.findings) > 0 {
		t.Errorf("a good account: %+v", e.findings)
	}
	e.account("zone a", azure.Account{SKU: "Standard_LRS", Keeps: 7 * 24 * time.Hour})
	if len(e.findings) != 2 || e.problems() != 0 {
		t.Errorf("two warnings are wanted: %+v", e.findings)
	}
}

// A bucket's rules must not delete what the daemon keeps, nor keep what the daemon deletes.
func TestDoctorLooksAtTheRulesOfABucket(t *testing.T) {
	e := examination{config: &config.Config{Retention: config.Duration(36 * time.Hour)}}
	e.rules("zone a", gcs.Rules{})
	if len(e.findings) > 0 {
		t.Errorf("no rules: %+v", e.findings)
	}
	e.rules("zone a", gcs.Rules{Deletes: []time.Duration{24 * time.Hour, 48 * time.Hour}, Keeps: time.Hour, Versions: true})
	var got []verdict
	for _, f := range e.findings {
		got = append(got, f.Verdict)
	}
	if want := []verdict{problem, warning, warning, warning}; !slices.Equal(got, want) {
		t.Errorf("%+v, want %v", e.findings, want)
	}
}

// All brokers usually have the same peer_subjects, so one that excludes this host's own certificate switches the relay off.
func TestDoctorFindsAWrongPeerSubject(t *testing.T) {
	server := httptest.NewTLSServer(nil) // Its certificate is of O=Acme Co.
	defer server.Close()
	pair := server.TLS.Certificates[0]
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	certificate := filepath.Join(t.TempDir(), "both.pem")
	both := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: pair.Certificate[0]}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	if err := os.WriteFile(certificate, both, 0o600); err != nil {
		t.Fatal(err)
	}
	for subjects, want := range map[string]verdict{"O=Acme.*": fine, "CN=broker-.*": warning} {
		e := examination{config: &config.Config{
			TLS:   config.TLS{Certificate: certificate, Key: certificate, CA: certificate},
			Relay: config.Relay{PeerSubjects: subjects},
		}}
		if e.certificates(); e.findings[0].Verdict != want {
			t.Errorf("%s: %+v", subjects, e.findings)
		}
	}
}
