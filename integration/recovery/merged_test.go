//go:build integration && release

package recovery_test

import (
	"context"
	"encoding/json"
	"errors"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/file"
	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/archive"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/compact"
	"github.com/walbridge/walbridge/server/backup/gc"
	"github.com/walbridge/walbridge/server/backup/pins"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// TestMergedBackup merges a real broker's backup into a day. The broker must then restart without uploading its logs again, and the
// backup must restore and replay exactly. mixedTopic has transactions. The log of steadyTopic starts within its last upload.
func TestMergedBackup(t *testing.T) {
	ctx := t.Context()
	buckets := t.TempDir()
	archiveDir := filepath.Join(buckets, "archive")
	require.NoError(t, file.Init(archiveDir))
	c := fixture.Start(t, testbed.Config{
		ZonesDir: buckets, DaemonYAML: "archive: file://" + archiveDir + "\n",
		Kafka: kafka.Config{OneController: true, Properties: map[string]string{syncTopicsKey: steadyTopic + "," + mixedTopic}},
	})
	z := c.Zones[0]
	createTopic(t, c, mixedTopic, 1, 1, 1)
	createTopic(t, c, steadyTopic, 1)
	produceEveryKind(t, c, mixedTopic)
	deleteWithinLastUpload(t, c, z)
	records := readCommitted(t, c, mixedTopic)
	storedBytes := countStored(t, c, mixedTopic).bytes

	status, err := z.Status(ctx)
	require.NoError(t, err)
	require.NoError(t, z.Broker.Stop(ctx))
	require.NoError(t, z.Daemon.Stop(ctx))
	mergeIntoDays(t, c, z, archiveDir, status.GetIncarnation())

	require.NoError(t, z.Daemon.Start(ctx))
	require.NoError(t, z.Broker.Start(ctx))
	awaitLeaders(t, c, steadyTopic, mixedTopic)
	awaitRestorable(t, c)
	require.LessOrEqual(t, countStored(t, c, mixedTopic).bytes, storedBytes, "the broker has uploaded records again")
	out, err := z.Daemon.Run(ctx, "backup", "verify", "--read-data")
	require.NoError(t, err, "%s", out)

	z.Broker.Kill()
	replaceDisks(t, c, z)
	require.NoError(t, z.Broker.Start(ctx))
	awaitLeaders(t, c, steadyTopic, mixedTopic)
	requireRecords(t, records, readCommitted(t, c, mixedTopic))

	out, err = z.Daemon.Run(ctx, "backup", "replay", "--bootstrap-server", controller(c).Address(), "--topic", mixedTopic, "--to-topic", "replayed")
	require.NoError(t, err, "%s", out)
	requireRecords(t, records, readCommitted(t, c, "replayed"))
}

// deleteWithinLastUpload writes batches while the daemon is down, so that they form one upload, and deletes all but the last one.
func deleteWithinLastUpload(t *testing.T, c *fixture.Cluster, z *testbed.Zone) {
	const batches = 8
	ctx := t.Context()
	client := newClient(t, c, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	require.NoError(t, z.Daemon.Pause())
	for range batches {
		require.NoError(t, client.ProduceSync(ctx, &kgo.Record{Topic: steadyTopic, Value: []byte("value")}).FirstErr())
	}
	require.NoError(t, z.Daemon.Resume())
	fixture.Eventually(t, "the batches are committed", func(context.Context) error {
		return fixture.ErrorUnless(endOffsets(t, c, steadyTopic)[0] == batches, "they are not")
	})

	offsets := kadm.Offsets{}
	offsets.AddOffset(steadyTopic, 0, batches-1, -1)
	deleted, err := c.Admin().DeleteRecords(ctx, offsets)
	require.NoError(t, errors.Join(err, deleted.Error()))
	fixture.Eventually(t, "the pin has the new log start offset", func(ctx context.Context) error {
		out, err := z.Daemon.Run(ctx, "backup", "export", "--topic", steadyTopic, "--dir", t.TempDir(), "--output", "json")
		var report restoreReport
		if err := errors.Join(err, json.Unmarshal(out, &report)); err != nil {
			return err
		}
		return fixture.ErrorUnless(report.Partitions[0].LogStart == batches-1, "the log starts at %d", report.Partitions[0].LogStart)
	})
}

// mergeIntoDays stands in for a host's stopped daemon, until the broker's whole backup is in days. It runs the daemon's GC with the
// real periods, but each time with a clock that is about to reach a later midnight.
func mergeIntoDays(t *testing.T, c *fixture.Cluster, z *testbed.Zone, archiveDir string, lastIncarnation uint32) {
	const untilMidnight = 8 * time.Second
	opts := gcOptions(t, c, z, archiveDir)
	opts.Incarnation = lastIncarnation
	for days := 3; ; days++ {
		require.Less(t, days, 20, "the windows do not merge")
		midnight := time.Now().UTC().Truncate(24*time.Hour).AddDate(0, 0, days)
		opts.Clock = incarnation.NewClock(midnight.Add(-untilMidnight))
		collector := gc.New(opts)
		for opts.Clock.Now().Before(midnight.Add(untilMidnight)) {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			collector.Run(ctx) // Each call starts a pass at once.
			cancel()
		}
		require.NoError(t, collector.Status().WindowErr)

		var periods []frame.Period
		require.NoError(t, catalog.Walk(t.Context(), opts.Store, catalog.Root(opts.ClusterID, &opts.BrokerID), func(dir catalog.Dir) error {
			if dir.Level == catalog.WindowLevel {
				periods = append(periods, dir.Period)
			}
			return nil
		}))
		t.Logf("the windows' periods: %v", periods)
		if slices.Min(periods) == frame.Day {
			return
		}
	}
}

func gcOptions(t *testing.T, c *fixture.Cluster, z *testbed.Zone, archiveDir string) gc.Options {
	open := func(name, dir string) backends.Zone {
		bucket, err := file.Open(t.Context(), dir)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, bucket.Close()) })
		return backends.Zone{Name: name, Bucket: bucket}
	}
	report := pins.Report{Pins: &framev1.PinSet{ReportedAtMs: time.Now().UnixMilli()}}
	opts := gc.Options{
		ClusterID: c.Cluster.ID, BrokerID: int32(z.Broker.ID), Quorum: 2, Archive: new(open("archive", archiveDir)),
		Retention: time.Second, Report: func() pins.Report { return report },
	}
	for _, zone := range c.Zones {
		opts.Zones = append(opts.Zones, open(zone.Name, z.Daemon.ZoneDir(zone.Name)))
	}
	zonal, err := quorum.New(opts.Zones, quorum.Relaxed)
	require.NoError(t, err)
	regional, err := quorum.New([]backends.Zone{*opts.Archive}, quorum.Relaxed)
	require.NoError(t, err)
	opts.Zonal = zonal
	opts.Store = &archive.TieredBucket{Bucket: zonal, Archive: regional}
	opts.Compactor, err = compact.New(opts.Zones, z.Name, opts.Archive)
	require.NoError(t, err)
	return opts
}
