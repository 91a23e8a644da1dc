package config

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const valid = `cluster_id: 5L6g3nShT-eMCtK--X86sw
broker_id: 1
listen: unix:///tmp/w.sock
zones:
  - name: a
    url: file:///srv/a
  - name: b
    url: file:///srv/b
  - name: c
    url: file:///srv/c
combine:
  linger: 0s
limits:
  copy_bytes: 8MiB
`

// anyZone accepts every URL except those with the scheme "bad".
func anyZone(zoneURL string) error {
	if strings.HasPrefix(zoneURL, "bad:") {
		return errors.New("a bad scheme in " + zoneURL)
	}
	return nil
}

func TestParse(t *testing.T) {
	c, err := Parse("w.yaml", []byte(valid), nil, anyZone)
	require.NoError(t, err)
	if c.Quorum != 2 || c.LocalZone != "" || c.Combine.Linger != 0 || c.Limits.CopyBytes != 8<<20 || c.BrokerID != 1 {
		t.Errorf("got %+v", c)
	}
	if c.Timeouts.Write != Duration(2*time.Second) || c.Combine.MaxFramesPerObject != 32 {
		t.Errorf("defaults: got %+v", c)
	}
}

func TestOnlyZonesAreRequired(t *testing.T) {
	const zones = `zones:
  - {name: us-east-1a, url: "s3://kafka--use1-az4--x-s3?region=us-east-1"}
  - {name: us-east-1b, url: "s3://kafka--use1-az6--x-s3?region=us-east-1"}
`
	c, err := Parse("w.yaml", []byte(zones), nil, anyZone)
	require.NoError(t, err)
	require.False(t, c.HasIdentity())
	require.Equal(t, "tcp://:9478", c.Relay.Listen)
	for rack, want := range map[string]string{"us-east-1b": "us-east-1b", "use1-az6": "us-east-1b", "az6": "", "": ""} {
		require.Equal(t, want, c.ZoneOf(rack), rack)
	}
	c.Zones = c.Zones[:1]
	require.Equal(t, "us-east-1a", c.ZoneOf("us-east-1b"))

	for _, more := range []string{`relay: {listen: ""}`, "cluster_id: c\nbroker_id: 0\nlisten: tcp://127.0.0.1:1"} {
		c, err = Parse("w.yaml", []byte(zones+more), nil, anyZone)
		require.NoError(t, err)
		require.Empty(t, c.Relay.Listen, more)
	}
}

func TestEnvironmentOverrides(t *testing.T) {
	shared := strings.Replace(strings.Replace(valid, "broker_id: 1", "", 1),
		"cluster_id: 5L6g3nShT-eMCtK--X86sw", "", 1)
	environ := []string{"WALBRIDGE_CLUSTER_ID=other", "WALBRIDGE_BROKER_ID=7", "WALBRIDGE_LOCAL_ZONE=b"}
	c, err := Parse("w.yaml", []byte(shared), environ, anyZone)
	require.NoError(t, err)
	if c.ClusterID != "other" || c.BrokerID != 7 || c.LocalZone != "b" {
		t.Errorf("got %+v", c)
	}
	// Kubernetes sets an empty variable if a label is missing.
	if c, parseErr := Parse("w.yaml", []byte(valid), []string{"WALBRIDGE_LOCAL_ZONE="}, anyZone); parseErr != nil ||
		c.LocalZone != "" {
		t.Errorf("got %+v, %v", c, parseErr)
	}
	_, err = Parse("w.yaml", []byte(valid), []string{"WALBRIDGE_BROKER_ID=kafka-1"}, anyZone)
	require.ErrorContains(t, err, `WALBRIDGE_BROKER_ID: "kafka-1": must be the broker's node.id`)
}

// Every error is reported with file, line, key, value and valid values.
func TestParseErrors(t *testing.T) {
	extraErrors := map[string]int{ // number of additional errors
		"unknown key of a zone": 1, // its name is missing
		"limits contradict":     1, // both other limits are too low
	}
	for _, tc := range []struct {
		name, old, new string
		want           []string
	}{
		{"unknown key", "broker_id: 1", "broker_id: 1\nbrokerid: 2", []string{"w.yaml:3:1", "brokerid"}},
		{"unknown key of a section", "linger: 0s", "linger: 0s\n  lnger: 1s",
			[]string{"w.yaml:13:3", "combine.lnger", `"1s"`, "linger, frame_bytes"}},
		{"unknown key of a zone", "name: b", "nam: b", []string{"w.yaml:7:5", "zones[1].nam", `"b"`, "name, url"}},
		{"archive inside a zone", "broker_id: 1", "broker_id: 1\narchive: file:///srv/a/archive",
			[]string{"w.yaml:3:10", "archive", "/srv/a/archive", "no zone uses"}},
		{"invalid archive URL", "broker_id: 1", "broker_id: 1\narchive: bad://x",
			[]string{"w.yaml:3:10", "archive", "a bad scheme"}},
		{"reserved zone name", "  - name: b", "  - name: archive",
			[]string{"w.yaml:7:11", "zones[1].name", "reserved for the archive"}},
		{"invalid relay port", "broker_id: 1", "broker_id: 1\nrelay: {listen: \"tcp://h:99999\"}",
			[]string{"w.yaml:3:17", "relay.listen", "99999"}},
		{"latency target too high", "broker_id: 1", "broker_id: 1\nrelay: {latency_target: 1s}",
			[]string{"w.yaml:3:", "relay.latency_target", "10ms to 500ms"}},
		{"relay port conflict", "broker_id: 1",
			"broker_id: 1\nmetrics_listen: 127.0.0.1:9480\nrelay: {listen: \"tcp://h:9480\"}",
			[]string{"relay.listen", "metrics_listen"}},
		{"relay URL with path", "broker_id: 1", "broker_id: 1\nrelay: {listen: \"tcp://h:1/x\"}",
			[]string{"w.yaml:3:17", "relay.listen", "/x"}},
		{"not a number", "broker_id: 1", "broker_id: one", []string{"w.yaml:2:12", "broker_id", `"one"`, "0 or more"}},
		{"integer overflow", "broker_id: 1", "broker_id: 99999999999",
			[]string{"w.yaml:2:12", "broker_id", "0 or more"}},
		{"list instead of scalar", "broker_id: 1", "broker_id: 1\nlog: {level: [debug]}",
			[]string{"w.yaml:3:14", "log.level", "debug, info"}},
		{"scalar instead of list", "broker_id: 1", "broker_id: 1\nsocket: {allow_users: kafka}",
			[]string{"w.yaml:3:23", "socket.allow_users", `"kafka"`, "a list of user names"}},
		{"scalar instead of section", "broker_id: 1", "broker_id: 1\npool: 4",
			[]string{"w.yaml:3:7", "pool", `"4"`, "min_depth, max_depth"}},
		{"a key without its section", "combine:\n", "", []string{"w.yaml:11:3", "such as combine:"}},
		{"duplicate key", "broker_id: 1", "broker_id: 1\nbroker_id: 2", []string{"w.yaml:3:1", "broker_id"}},
		{"negative broker", "broker_id: 1", "broker_id: -2", []string{"w.yaml:2:12", "broker_id", "0 or more"}},
		{"TCP without an identity", "broker_id: 1\nlisten: unix:///tmp/w.sock", "listen: tcp://127.0.0.1:1",
			[]string{"w.yaml:2:9", "unless cluster_id and broker_id are set"}},
		{"path traversal in cluster ID", "5L6g3nShT-eMCtK--X86sw", "../../etc",
			[]string{"w.yaml:1:13", "cluster_id", "../../etc"}},
		{"bad unit", "copy_bytes: 8MiB", "copy_bytes: 8MB", []string{"w.yaml:14:15", "copy_bytes", "8MB", "KiB"}},
		{"bare number", "linger: 0s", "linger: 5",
			[]string{"w.yaml:12:11", "combine.linger", `"5"`, "10ms", "0s to 1s"}},
		{"negative duration", "linger: 0s", "linger: -5ms", []string{"w.yaml:12:11", "-5ms"}},
		{"quorum too small", "broker_id: 1", "broker_id: 1\nquorum: 1",
			[]string{"w.yaml:3:9", "quorum", "more than half"}},
		{"quorum too large", "broker_id: 1", "broker_id: 1\nquorum: 4",
			[]string{"w.yaml:3:9", "quorum", "at most all"}},
		{"same bucket", "file:///srv/b", "file:///srv/a/", []string{"w.yaml:8:10", "zones[1].url", "no other zone"}},
		{"same bucket by another path", "file:///srv/b", "file:///srv/x/..//a",
			[]string{"w.yaml:8:10", "zones[1].url", "no other zone"}},
		{"bucket inside another", "file:///srv/b", "file:///srv/a/b",
			[]string{"w.yaml:8:10", "zones[1].url", "no other zone"}},
		{"bucket around another", "file:///srv/b", "file:///srv",
			[]string{"w.yaml:8:10", "zones[1].url", "no other zone"}},
		{"same bucket, other prefix", "file:///srv/b\n  - name: c\n    url: file:///srv/c",
			"s3://x/a\n  - name: c\n    url: s3://x/b",
			[]string{"w.yaml:10:10", "zones[2].url", "no other zone"}},
		{"invalid bucket URL", "file:///srv/b", "bad://b?external_id=hush",
			[]string{"w.yaml:8:10", "zones[1].url", "a bad scheme in bad://b?external_id=xxxxx"}},
		{"same name", "name: b", "name: a", []string{"w.yaml:7:11", "zones[1].name"}},
		{"zone without url", "    url: file:///srv/c\n", "", []string{"zones[2].url is missing"}},
		{"local zone", "broker_id: 1", "broker_id: 1\nlocal_zone: z",
			[]string{"w.yaml:3:13", "local_zone", "one of the zones"}},
		{"listen", "unix:///tmp/w.sock", "unix:w.sock", []string{"w.yaml:3:9", "listen", "unix:///absolute/path"}},
		{"socket path too long", "/tmp/w.sock", "/" + strings.Repeat("x", 107),
			[]string{"w.yaml:3:9", "listen", "at most 107 bytes, this one has 108"}},
		{"admin socket path too long", "broker_id: 1",
			"broker_id: 1\nadmin_listen: unix:///" + strings.Repeat("x", 107),
			[]string{"w.yaml:3:15", "admin_listen", "at most 107 bytes, this one has 108"}},
		{"invalid list item", "broker_id: 1", "broker_id: 1\nsocket:\n  allow_users:\n    - kafka\n    - {a: b}",
			[]string{"w.yaml:6:", "socket.allow_users", "a list of user names"}},
		{"listen off loopback", "unix:///tmp/w.sock", "tcp://0.0.0.0:1", []string{"w.yaml:3:9", "loopback"}},
		{"listen without a port", "unix:///tmp/w.sock", "tcp://127.0.0.1", []string{"w.yaml:3:9", "tcp://host:port"}},
		{"incomplete TLS", "unix:///tmp/w.sock", "tcp://0.0.0.0:1\ntls: {certificate: c.pem, key: k.pem}",
			[]string{"tls.ca is missing", "together"}},
		{"world-writable socket", "broker_id: 1", "broker_id: 1\nsocket: {mode: 0666}",
			[]string{"w.yaml:3:16", "0666", "others"}},
		{"socket mode in letters", "broker_id: 1", "broker_id: 1\nsocket: {mode: rw}",
			[]string{"w.yaml:3:16", "octal"}},
		{"admin over TCP", "broker_id: 1", "broker_id: 1\nadmin_listen: tcp://127.0.0.1:1",
			[]string{"w.yaml:3:15", "unix:"}},
		{"short retention", "broker_id: 1", "broker_id: 1\nretention: 10s",
			[]string{"w.yaml:3:12", "retention", `"10s"`, "1m or more"}},
		{"sample", "broker_id: 1", "broker_id: 1\ntracing: {sample_ratio: 2}",
			[]string{"w.yaml:3:25", "tracing.sample_ratio", "0 to 1"}},
		{"trace endpoint", "broker_id: 1", "broker_id: 1\ntracing: {endpoint: collector}",
			[]string{"w.yaml:3:21", "tracing.endpoint", "http://host:port"}},
		{"log level", "broker_id: 1", "broker_id: 1\nlog: {level: loud}",
			[]string{"w.yaml:3:14", "log.level", "debug, info"}},
		{"not yaml", "zones:", "zones: [", []string{"w.yaml"}},
		{"limits contradict", "copy_bytes: 8MiB", "copy_bytes: 512MiB",
			[]string{"limits.inflight_bytes", "limits.copy_bytes"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			text := strings.Replace(valid, tc.old, tc.new, 1)
			if text == valid {
				t.Fatal("the replacement did not match")
			}
			_, err := Parse("w.yaml", []byte(text), nil, anyZone)
			if err == nil {
				t.Fatal("accepted")
			}
			if n := strings.Count(err.Error(), "\n"); n != extraErrors[tc.name] {
				t.Errorf("%d errors, want %d: %v", 1+n, 1+extraErrors[tc.name], err)
			}
			for _, want := range tc.want {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("%v\ndoes not contain %q", err, want)
				}
			}
		})
	}
}

// Errors are reported together in file order, without cascading errors.
func TestParseReportsAllErrors(t *testing.T) {
	const text = `cluster_id: a b
broker: 1
broker_id: one
listen: tcp://0.0.0.0:1
metrics_listen: 9477
zones:
  - {name: a, url: "file:///srv/a"}
  - {name: a, url: "file:///srv/a"}
  - {name: c, url: "bad://c"}
quorum: 9
limits:
  copy_bytes: 8MB
  inflight_bytes: 16MiB
log: {level: loud, format: [xml]}
`
	_, err := Parse("w.yaml", []byte(text), []string{"WALBRIDGE_ZONE_X_URL=file:///x"}, anyZone)
	if err == nil {
		t.Fatal("accepted")
	}
	var keys []string
	for line := range strings.Lines(err.Error()) {
		place, rest, _ := strings.Cut(line, ": ")
		key, _, _ := strings.Cut(rest, ":")
		keys = append(keys, strings.TrimSpace(strings.TrimPrefix(place, "w.yaml:")+" "+key))
	}
	want := []string{
		"environment variable WALBRIDGE_ZONE_X_URL matches no configured zone",
		"1:13 cluster_id", "2:1 broker", "3:12 broker_id", "4:9 listen", "5:17 metrics_listen",
		"8:12 zones[1].name", "8:20 zones[1].url", "9:20 zones[2].url", "10:9 quorum", "12:15 limits.copy_bytes",
		"14:14 log.level", "14:28 log.format",
	}
	if !slices.Equal(keys, want) {
		t.Errorf("got  %q\nwant %q\n%v", keys, want, err)
	}
}

func TestBytesString(t *testing.T) {
	for b, want := range map[Bytes]string{
		0: "0B", 1: "1B", 1 << 10: "1KiB", 1536: "1536B", 3 << 20: "3MiB", 1 << 31: "2GiB",
	} {
		if got := b.String(); got != want {
			t.Errorf("%d: got %s, want %s", b, got, want)
		}
	}
}

func TestErrorsOmitSecrets(t *testing.T) {
	for _, invalid := range []string{
		"tracing: {headers: [hush]}", "tracing:\n  headers: hush\n  sampel: 1", "tracing:\n  headers: hush\n\tsample: 1",
	} {
		if _, err := Parse("w.yaml", []byte(valid+invalid), nil, anyZone); err == nil ||
			strings.Contains(err.Error(), "hush") {
			t.Errorf("%s: got %v", invalid, err)
		}
	}
}
