package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/restore"
	"github.com/walbridge/walbridge/server/segment/segmenttest"
)

// zonesWithLogs returns the configuration of three file zones, two of which have ten records of orders-0 for each topic id.
func zonesWithLogs(t *testing.T, ids ...byte) (config string, log []byte) {
	t.Helper()
	for i := range int64(5) {
		log = append(log, segmenttest.Batch(2*i, 2, 0, 5)...)
	}
	config, zones, _ := zonesWithObject(t)
	for _, topic := range ids {
		id := frame.ObjectID{Broker: 1, Incarnation: 1, ULID: ulid.MustNew(ulid.Timestamp(time.Now()), ulid.DefaultEntropy())}
		id16 := bytes.Repeat([]byte{topic}, 16)
		f, err := frame.Encode(frame.Identity{ClusterID: "cluster", BrokerID: 1, Incarnation: 1}, []frame.Section{{
			Entry: &framev1.Entry{
				TopicId: id16, Topic: "orders", SegmentId: id16, Restorable: true, Lineage: []*framev1.EpochStart{{}}, LastOffset: 9,
				MaxTimestampMs: 5, LogDirId: id16, SegmentBytes: 1 << 20, Length: uint32(len(log)), Crc32C: backends.Checksum(log),
			}, Chunks: [][]byte{log},
		}})
		if err != nil {
			t.Fatal(err)
		}
		for _, zone := range zones[:2] {
			path := filepath.Join(zone, id.Name("cluster"))
			if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, f.Bytes, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	return config, log
}

func TestExport(t *testing.T) {
	config, log := zonesWithLogs(t, 1)
	out := filepath.Join(t.TempDir(), "out")
	code, stdout, stderr := walbridge(t, "export", "--config", config, "--topic", "orders", "--start-offset", "3", "--end-offset", "6", "--dir", out,
		"--output", "json")
	var r recovery
	if err := json.Unmarshal([]byte(stdout), &r); err != nil || code != exitOK || !r.OK || len(r.Partitions) != 1 {
		t.Fatalf("%d, %v, %s%s", code, err, stdout, stderr)
	}
	batch := len(log) / 5 // The offsets 3 to 6 are in the second to the fourth.
	got, err := os.ReadFile(filepath.Join(out, "orders-0", "00000000000000000002.log"))
	if err != nil || !bytes.Equal(got, log[batch:4*batch]) {
		t.Errorf("%v, %d bytes", err, len(got))
	}
	code, _, stderr = walbridge(t, "export", "--config", config, "--topic", "orders", "--dir", out)
	if code != exitUsage || !strings.Contains(stderr, "exists: remove it") {
		t.Errorf("%d, %s", code, stderr)
	}
}

func TestSeveralTopicsHadTheName(t *testing.T) {
	config, _ := zonesWithLogs(t, 1, 2)
	out := t.TempDir()
	code, _, stderr := walbridge(t, "export", "--config", config, "--topic", "orders", "--dir", out)
	const second = "AgICAgICAgICAgICAgICAg"
	if code != exitUsage || !strings.Contains(stderr, "2 topics had the name orders") || !strings.Contains(stderr, "--topic-id "+second) {
		t.Fatalf("%d, %s", code, stderr)
	}
	if code, stdout, stderr := walbridge(t, "export", "--config", config, "--topic", "orders", "--topic-id", second, "--dir", out); code != exitOK {
		t.Errorf("%d, %s%s", code, stdout, stderr)
	}
}

func TestRestore(t *testing.T) {
	config, log := zonesWithLogs(t, 1)
	dirs := []string{t.TempDir(), t.TempDir()}
	args := []string{"restore", "--config", config, "--only-broker", "--log-dir", dirs[0], "--log-dir", dirs[1]}
	code, stdout, stderr := walbridge(t, append(args, "--dry-run")...)
	if code != exitOK || !strings.Contains(stdout, "orders-0: offsets 0 to 9") || !strings.Contains(stdout, "would be written") {
		t.Errorf("%d, %s%s", code, stdout, stderr)
	}
	if code, stdout, stderr := walbridge(t, args...); code != exitOK {
		t.Fatalf("%d, %s%s", code, stdout, stderr)
	}
	got, err := os.ReadFile(filepath.Join(dirs[0], "orders-0", "00000000000000000000.log"))
	if err != nil || !bytes.Equal(got, log) {
		t.Errorf("%v, %d bytes", err, len(got))
	}
	for _, dir := range dirs {
		if _, err := os.Stat(filepath.Join(dir, "meta.properties")); err != nil {
			t.Error(err)
		}
	}
	if code, _, stderr := walbridge(t, args...); code != exitUsage || !strings.Contains(stderr, "is not empty") {
		t.Errorf("%d, %s", code, stderr)
	}
}

// What the daemon has moved to the archive is found there by every command.
func TestTheArchiveIsRead(t *testing.T) {
	config, log := zonesWithLogs(t, 1)
	c, err := loadConfig(config)
	if err != nil {
		t.Fatal(err)
	}
	archive := t.TempDir()
	for i, z := range c.Zones { // The first two have the log, and all have another object.
		zone := strings.TrimPrefix(z.URL, "file://")
		if i == 0 {
			err = os.CopyFS(archive, os.DirFS(zone))
		}
		if err := errors.Join(err, os.RemoveAll(filepath.Join(zone, "cluster"))); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(config)
	if err := errors.Join(err, os.WriteFile(config, append([]byte("archive: file://"+archive+"\n"), text...), 0o600)); err != nil {
		t.Fatal(err)
	}
	out := filepath.Join(t.TempDir(), "out")
	for _, tc := range []struct{ command, want string }{
		{"export --topic orders --dir " + out, "orders-0: offsets 0 to 9"},
		{"restore --only-broker --dry-run --log-dir " + t.TempDir(), "orders-0: offsets 0 to 9"},
		{"restore --dry-run --log-dir " + t.TempDir(), "to restore, pass --bootstrap-server"},
		{"verify", "1 minutes with 2 objects"},
		{"purge --broker 2", "No objects found"},
	} {
		code, stdout, stderr := walbridge(t, append(strings.Fields(tc.command), "--config", config)...)
		if code != exitOK || !strings.Contains(stdout+stderr, tc.want) {
			t.Errorf("%s: %d, %s%s", tc.command, code, stdout, stderr)
		}
	}
	got, err := os.ReadFile(filepath.Join(out, "orders-0", "00000000000000000000.log"))
	if err != nil || !bytes.Equal(got, log) {
		t.Errorf("%v, %d bytes", err, len(got))
	}
}

func TestOpenTransactionsOfARestoredBrokerAreNotOK(t *testing.T) {
	r := recovery{Partitions: []restore.Result{{OpenTransactions: []int64{17}}}, open: true}
	var out strings.Builder
	err := r.show(&out, "text", nil)
	if c, ok := errors.AsType[exitError](err); !ok || c.code != exitCorrupt || !strings.Contains(out.String(), "begins at 17") {
		t.Errorf("%v: %s", err, out.String())
	}
}

func TestExportAndRestoreAreToldNonsense(t *testing.T) {
	config, _, _ := zonesWithObject(t)
	for _, tc := range []struct{ args, want string }{
		{"export --dir x", "--topic and --dir are required"},
		{"export --topic x --dir x --start-offset 5 --end-offset 4", "is before --start-offset"},
		{"export --topic x --dir x --output xml", "text or json"},
		{"restore", "--log-dir is required"},
		{"restore --log-dir /nowhere", "--bootstrap-server is required"},
		{"restore --log-dir /nowhere --only-broker", "does not exist"},
		{"restore --log-dir x --command-config x", "of no use without"},
	} {
		code, _, stderr := walbridge(t, append(strings.Fields(tc.args), "--config", config)...)
		if code != exitUsage || !strings.Contains(stderr, tc.want) {
			t.Errorf("%s: %d, %s", tc.args, code, stderr)
		}
	}
	if code, _, stderr := walbridge(t, "export", "--config", config, "--topic", "orders", "--dir", t.TempDir()); code != exitFailed ||
		!strings.Contains(stderr, "nothing is stored of topic orders") {
		t.Errorf("%d, %s", code, stderr)
	}
}
