package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/fakekafka"
	"github.com/walbridge/walbridge/report/plan"
)

const validLatencies = `{"storage_class": "zonal", "passed": true, "latencies": [
	{"object_bytes": 1, "append_ms": {"p50": 5}, "read_ms": {"p50": 4}},
	{"object_bytes": 9, "append_ms": {"p50": 6}, "read_ms": {"p50": 4}}]}`

// unwrapped returns the words of a text in one line.
func unwrapped(text string) string { return strings.Join(strings.Fields(text), " ") }

func TestSavings(t *testing.T) {
	all := "cross_az_gb: 0.02\nwrite_1000: 0.001\nread_1000: 0.0001\nwritten_gb: 0\nread_gb: 0\n" +
		"bucket_cross_az_gb: 0\nstored_gb_month: 0\n"
	for _, tc := range []struct {
		name, racks, args string
		prices            string // the file's content
		code              int
		want              string
		alsoJSON          bool
	}{
		{name: "text", alsoJSON: true, racks: "us-east-1a us-east-1b us-east-1c", want: "would also save up to $"},
		{name: "CSV", racks: "us-east-1a us-east-1b us-east-1c", args: "--output csv", want: " topic,orders,,estimated,"},
		{name: "measured", racks: "us-east-1a us-east-1b", args: "--latencies " + writeFile(t, validLatencies),
			want: "uses measured bucket latencies"},
		{name: "measured on an overloaded host", racks: "us-east-1a us-east-1b", want: "overloaded",
			args: "--latencies " + writeFile(t, strings.Replace(validLatencies, "{", `{"load": {"host_overloaded": true}, `, 1))},
		{name: "Azure", alsoJSON: true, racks: "eastus-1 eastus-2 eastus-3",
			want: "not measured: cross-AZ traffic costs nothing"},
		{name: "Google Cloud", racks: "us-central1-a us-central1-b us-central1-c", want: "costs $0.01 per GB"},
		{name: "another AWS region", racks: "eu-west-3a eu-west-3b eu-west-3c", want: "are assumed to be those of AWS us-east-1"},
		{name: "unknown cloud", racks: "a b c", code: exitUsage,
			want: "cannot detect the cloud from the racks a, b, c"},
		{name: "no racks", racks: "- - -", alsoJSON: true, want: "evenly over three zones, with the prices of aws."},
		{name: "MSK under a custom domain", racks: "a b c", args: "--cloud msk", want: "replicate free"},
		{name: "free replication", racks: "a b c", args: "--cloud gcp,free-replication", want: "replicate free"},
		{name: "explicit cloud", racks: "a b c", args: "--cloud aws-us-east-1", want: "write_1000 $0.00113"},
		{name: "custom prices", racks: "a b c", prices: all, want: "write_1000 $0.001,"},
		{name: "incomplete prices", racks: "a b c", prices: "cross_az_gb: 1", want: "are assumed to be those of AWS us-east-1"},
		{name: "invalid price", racks: "a b c", prices: "beer: 1", code: exitUsage, want: `"beer": must be one of`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel() // Each measurement takes a second.
			racks := strings.Fields(tc.racks)
			for i, rack := range racks {
				racks[i] = strings.TrimPrefix(rack, "-")
			}
			kafka, err := fakekafka.Start(fakekafka.Config{
				Racks: racks, Topics: map[string]float64{"orders": 90e6},
			})
			require.NoError(t, err)
			defer kafka.Close()
			args := strings.Fields("savings --for 1s --bootstrap-server " + kafka.ListenAddrs()[0] + " " + tc.args)
			if tc.prices != "" {
				args = append(args, "--prices", writeFile(t, tc.prices))
			}
			if tc.code != exitOK {
				expect(t, tc.code, tc.want, args...)
				return
			}
			require.Contains(t, unwrapped(expect(t, exitOK, "", args...)), tc.want)
			if !tc.alsoJSON {
				return
			}
			stdout := expect(t, exitOK, "", append(args, "--output", "json")...)
			var r plan.Report
			require.NoError(t, json.Unmarshal([]byte(stdout), &r), stdout)
			require.Equal(t, "fake", r.Cluster)
			require.Equal(t, r.Reason == "", r.Bill != nil, stdout)

			saved := writeFile(t, stdout)
			require.Equal(t, stdout, expect(t, exitOK, "", "savings", "--from", saved, "--output", "json"))
			expect(t, exitOK, "Walbridge report for cluster fake", "savings", "--from", saved)
			expect(t, exitOK, "Walbridge report for cluster fake", "savings", "--from", saved, "--output", "csv") // On standard error.
			expect(t, exitOK, "<title>Walbridge", "savings", "--from", saved, "--output", "html")
			expect(t, exitUsage, "--for applies only to a new measurement", "savings", "--from", saved, "--for", "1m")
		})
	}
}

func TestSavingsPartial(t *testing.T) {
	for _, tc := range []struct {
		name      string
		cfg       fakekafka.Config
		want      string
		hasReport bool
	}{
		{"no ACLs", fakekafka.Config{DeniedTopics: []string{"orders", "logs"}, DenyLogDirs: true},
			"lacks the permission to Describe topics", false},
		{"one topic denied", fakekafka.Config{DeniedTopics: []string{"logs"}}, "the Describe permission: logs", true},
		{"one zone left", fakekafka.Config{Offline: []int32{1}}, "broker 1 has replicas but was offline", true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel() // Each measurement takes a second.
			tc.cfg.Racks = []string{"us-east-1a", "us-east-1b", "us-east-1a"}
			tc.cfg.Topics = map[string]float64{"orders": 90e6, "logs": 90e6}
			kafka, err := fakekafka.Start(tc.cfg)
			require.NoError(t, err)
			defer kafka.Close()
			run := func(output string) string {
				return expect(t, exitFailed, tc.want,
					"savings", "--for", "1s", "--bootstrap-server", kafka.ListenAddrs()[0], "--output", output)
			}
			if !tc.hasReport {
				require.Empty(t, run("text"))
				return
			}
			require.Regexp(t, "The report is partial: [^!]*"+tc.want, unwrapped(run("text")))
			require.NotContains(t, run("csv"), tc.want, "gaps go to standard error")
			var report struct {
				Partial bool     `json:"partial"`
				Gaps    []string `json:"gaps"`
			}
			require.NoError(t, json.Unmarshal([]byte(run("json")), &report))
			require.True(t, report.Partial)
			require.Contains(t, strings.Join(report.Gaps, "\n"), tc.want)
		})
	}
}

func TestSavingsUsage(t *testing.T) {
	for args, want := range map[string]string{
		"":                                               "--bootstrap-server is required",
		"--bootstrap-server broker":                      "must be host:port",
		"--bootstrap-server b:1 --for 1ms":               "1s or more",
		"--bootstrap-server b:1 --output xml":            "text, json, csv or html",
		"--bootstrap-server b:1 --batch-size 0":          "100 bytes or more",
		"--bootstrap-server b:1 --replica-fetchers 1000": "1 to 128",
		"--bootstrap-server b:1 --bucket-class cold":     "zonal or regional",
		"--bootstrap-server b:1 --cloud aws-mars-1":      `"aws-mars-1": must be one of aws-us-east-1`,
	} {
		expect(t, exitUsage, want, strings.Fields("savings "+args)...)
	}
}

func TestSavingsRejectsMalformedLatencies(t *testing.T) {
	for _, tc := range []struct{ old, new, want string }{
		{"]}", "", "unexpected end of JSON input; create the file with walbridge trial"},
		{"zonal", "cold", `storage_class "cold": must be zonal or regional`},
		{"true", "false", "the measurement failed"},
		{"6", "-6", "latencies[1]: "},
		{"9", "1", "at least two object sizes"},
	} {
		file := writeFile(t, strings.Replace(validLatencies, tc.old, tc.new, 1))
		expect(t, exitUsage, tc.want, "savings", "--bootstrap-server", "b:1", "--latencies", file)
	}
}
