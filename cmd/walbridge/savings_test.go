package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/savings"
	"github.com/walbridge/walbridge/integration/harness/fakekafka"
)

func TestSavings(t *testing.T) {
	all := "cross_zone_gb: 0.02\nwrite_1000: 0.001\nread_1000: 0.0001\nwritten_gb: 0\nread_gb: 0\nbucket_cross_zone_gb: 0\nstored_gb_month: 0\n"
	for _, tc := range []struct {
		name, racks, args string
		prices            string // the file's content
		code              int
		want              string
	}{
		{name: "a report", racks: "us-east-1a us-east-1b us-east-1c", want: "Walbridge saves up to $"},
		{name: "as a table", racks: "us-east-1a us-east-1b us-east-1c", args: "--output csv", want: "\norders,"},
		{name: "on Azure", racks: "eastus-1 eastus-2 eastus-3", want: "Walbridge saves nothing here: traffic between zones costs nothing. The store can still back up topics with one replica"},
		{name: "a price is unknown", racks: "us-central1-a us-central1-b us-central1-c", code: exitUsage,
			want: "\nwrite_1000:  # 1,000 requests that write"},
		{name: "which cloud?", racks: "a b c", code: exitUsage, want: "the racks a, b, c do not say"},
		{name: "this one", racks: "a b c", args: "--cloud aws-us-east-1", want: "Prices of aws-us-east-1"},
		{name: "prices of a data center", racks: "a b c", prices: all, want: "write_1000            $0.001"},
		{name: "some prices are missing", racks: "a b c", prices: "cross_zone_gb: 1", code: exitUsage, want: "\nread_gb:  #"},
		{name: "a price that there is not", racks: "a b c", prices: "beer: 1", code: exitUsage, want: `"beer": must be one of`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel() // They take a second each.
			kafka, err := fakekafka.Start(fakekafka.Config{Racks: strings.Fields(tc.racks), Topics: map[string]float64{"orders": 90e6}})
			if err != nil {
				t.Fatal(err)
			}
			defer kafka.Close()
			args := append([]string{"savings", "--bootstrap-server", kafka.ListenAddrs()[0], "--for", "1s"}, strings.Fields(tc.args)...)
			if tc.prices != "" {
				file := filepath.Join(t.TempDir(), "prices.yaml")
				if err := os.WriteFile(file, []byte(tc.prices), 0o600); err != nil {
					t.Fatal(err)
				}
				args = append(args, "--prices", file)
			}
			code, stdout, stderr := walbridge(t, args...)
			if code != tc.code || !strings.Contains(stdout+stderr, tc.want) {
				t.Errorf("%d, %s%s\nwant %d and %q", code, stdout, stderr, tc.code, tc.want)
			}
			if code != exitOK {
				return
			}
			_, stdout, _ = walbridge(t, append(args, "--output", "json")...)
			var r savings.Report
			if err := json.Unmarshal([]byte(stdout), &r); err != nil || r.Cluster != "fake" || r.Use == (r.Why != "") {
				t.Errorf("%v: %s", err, stdout)
			}
		})
	}
}

func TestSavingsIsToldNonsense(t *testing.T) {
	for args, want := range map[string]string{
		"":                                    "--bootstrap-server is missing",
		"--bootstrap-server broker":           "must be host:port",
		"--bootstrap-server b:1 --for 1ms":    "1s or more",
		"--bootstrap-server b:1 --output xml": "text, json or csv",
		"--bootstrap-server b:1 --cloud aws-mars-1": `--cloud "aws-mars-1": must be one of aws-us-east-1`,
	} {
		code, _, stderr := walbridge(t, append([]string{"savings"}, strings.Fields(args)...)...)
		if code != exitUsage || !strings.Contains(stderr, want) {
			t.Errorf("%s: %d, %s", args, code, stderr)
		}
	}
}

// The first of the settings that are compared is what a daemon does by default.
func TestSavingsKnowsTheDefaults(t *testing.T) {
	c, err := loadConfig("../../deploy/walbridge.yaml")
	if err != nil {
		t.Fatal(err)
	}
	s := savings.Settings[0]
	if s.Requests != c.Relay.RequestsPerSecond || s.MinObjectSize != int64(c.Relay.MinObjectSize) || s.Linger != time.Duration(c.Relay.Linger) {
		t.Errorf("%+v, %+v", s, c.Relay)
	}
}
