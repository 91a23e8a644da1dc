//go:build integration && release

package daemon_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/file"
	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/backends/registry"
	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/compact"
)

const (
	healedTopic = "orders"
	// recordMarker is in every record, and in no other object.
	recordMarker = "an order"
	// The test produces three rounds of records, each into its own windows.
	rounds, recordsPerRound, recordBytes = 3, 150, 10_000
)

// healingHost is a broker whose daemon has one bucket and an archive, and a Prometheus server with the shipped rules.
type healingHost struct {
	*testbed.Zone
	cluster    *fixture.Cluster
	prometheus prometheus
	bucket     backends.Bucket
	store      catalog.Store
	archiveDir string
}

// TestBackupHeals removes parts of a real broker's backup. A restart of the daemon stands in for the day until its next check.
func TestBackupHeals(t *testing.T) {
	h := startHealingHost(t)
	var incarnations []uint32
	for range rounds {
		incarnations = append(incarnations, h.status(t).GetIncarnation())
		h.produceRound(t)
		h.requireNoUploadAfterRestart(t)
	}

	t.Run("a window in the middle", func(t *testing.T) {
		h.requireHealing(t, recordsPerRound, func() {
			for _, dir := range h.windows(t) {
				if dir.Incarnation == incarnations[1] {
					h.deleteFromBucket(t, dir.Path)
				}
			}
			h.restartDaemon(t)
		})
	})
	t.Run("the whole archive", func(t *testing.T) {
		h.archiveAll(t)
		h.restartBroker(t)
		h.requireNoUploadAfterRestart(t)
		h.requireHealing(t, rounds*recordsPerRound, func() {
			require.NoError(t, os.RemoveAll(filepath.Join(h.archiveDir, h.cluster.Cluster.ID)))
			h.restartDaemon(t)
		})
	})
	t.Run("the only bucket's windows", func(t *testing.T) {
		h.requireHealing(t, rounds*recordsPerRound, func() {
			for _, dir := range h.windows(t) {
				h.deleteFromBucket(t, dir.Path)
			}
			h.restartDaemon(t)
		})
	})
	t.Run("the only bucket, without a restart", func(t *testing.T) {
		h.requireHealing(t, rounds*recordsPerRound, func() { h.deleteFromBucket(t, h.cluster.Cluster.ID) })
	})
}

func startHealingHost(t *testing.T) healingHost {
	metrics, archiveDir := freeAddress(t), t.TempDir()
	require.NoError(t, file.Init(archiveDir))
	c := fixture.Start(t, testbed.Config{
		Zones: 1, Upload: healedTopic, DaemonYAML: fmt.Sprintf("metrics_listen: %s\narchive: file://%s\n", metrics, archiveDir),
	})
	require.NoError(t, c.CreateTopic(t.Context(), healedTopic, 2, nil))
	h := healingHost{Zone: c.Zones[0], cluster: c, archiveDir: archiveDir}
	h.prometheus = startPrometheus(t, fixture.RepoPath(t, alertRules), time.Second, metrics)

	t.Setenv("AWS_ACCESS_KEY_ID", s3test.AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", s3test.SecretKey)
	var err error
	url := fmt.Sprintf("s3://%s?region=%s&endpoint=%s", h.Bucket.Bucket(), s3test.Region, h.Bucket.URL())
	h.bucket, err = registry.Open(t.Context(), url, slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	store, err := quorum.New([]backends.Zone{{Name: h.Name, Bucket: h.bucket}}, quorum.Relaxed)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, store.Close()) }) // That closes the bucket.
	h.store = store
	return h
}

func (h healingHost) status(t *testing.T) *walbridgev1.GetStatusResponse {
	status, err := h.Status(t.Context())
	require.NoError(t, err)
	return status
}

func (h healingHost) restartDaemon(t *testing.T) {
	require.NoError(t, h.Daemon.Stop(t.Context()))
	require.NoError(t, h.Daemon.Start(t.Context()))
}

// restartBroker returns when the pins have a mark of the new process. Without one, a starting daemon waits to rule out a clone.
func (h healingHost) restartBroker(t *testing.T) {
	require.NoError(t, h.Broker.Stop(t.Context()))
	stopped := time.Now()
	require.NoError(t, h.Broker.Start(t.Context()))
	fixture.Eventually(t, "the restarted broker's pins are stored", func(ctx context.Context) error {
		pins, err := catalog.ReadPins(ctx, h.store, h.cluster.Cluster.ID)
		if err != nil {
			return err
		}
		mark := pins.Marks()[h.Daemon.BrokerID()]
		return fixture.ErrorUnless(mark.GetAppendTimeMs() > stopped.UnixMilli(), "the mark is %v", mark)
	})
}

// produceRound returns when the records are uploaded.
func (h healingHost) produceRound(t *testing.T) {
	client, err := kafka.NewClient([]string{h.Broker.Address()},
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	require.NoError(t, err)
	defer client.Close()
	before := h.status(t).GetBytesWritten()
	value := strings.Repeat(recordMarker, recordBytes/len(recordMarker))
	for range recordsPerRound {
		require.NoError(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: healedTopic, Value: []byte(value)}).FirstErr())
	}
	produced := time.Now()
	fixture.Eventually(t, "the records are uploaded", func(context.Context) error {
		s := h.status(t)
		isCurrent := s.GetAgent().GetTime().AsTime().After(produced.Add(time.Second))
		isStored := s.GetBytesWritten()-before >= recordsPerRound*recordBytes && s.GetAgent().GetReport().GetLagRecords() == 0
		return fixture.ErrorUnless(isCurrent && isStored, "%v", s)
	})
}

// requireNoUploadAfterRestart is the control: a check of an intact backup finds nothing, and the agent uploads nothing.
func (h healingHost) requireNoUploadAfterRestart(t *testing.T) {
	h.restartDaemon(t)
	fixture.Eventually(t, "the daemon has checked the backup", func(context.Context) error {
		s := h.status(t)
		isDone := s.GetBackupCheck().GetChecked() != nil && len(s.GetAgent().GetReport().GetUnrestorable()) == 0
		return fixture.ErrorUnless(isDone, "%v", s)
	})
	statusCommand(h.Daemon.Target()).await(t, 0, "no gap")
	h.verify().expect(t, 0)
	require.Zero(t, h.status(t).GetBytesWritten())
}

func (h healingHost) verify() command {
	return command{"backup", "verify", "--read-data", "--config", h.Daemon.ConfigFile()}
}

// requireHealing checks that a loss is reported until the agent has uploaded exactly the lost records again. The bucket rejects
// records until the alert has fired, as if their upload took long.
func (h healingHost) requireHealing(t *testing.T, lostRecords int, lose func()) {
	const alert = `ALERTS{alertname="WalbridgeBackupGap", alertstate="firing"}`
	h.Bucket.Inject(s3test.Fault{Kind: s3test.Internal, Containing: recordMarker, Times: -1})
	defer h.Bucket.Heal()
	lose()
	before := h.status(t).GetBytesWritten()
	statusCommand(h.Daemon.Target()).await(t, 1, "the buckets have lost uploaded records", healedTopic+"-0 at offsets")
	require.EqualValues(t, lostRecords, h.status(t).GetBackupCheck().GetReuploading().GetOffsets())
	fixture.Eventually(t, "the alert fires", func(context.Context) error { return h.prometheus.fromNow().checkData(t, alert) })

	h.Bucket.Heal()
	statusCommand(h.Daemon.Target()).await(t, 0, "no gap")
	fixture.Eventually(t, "the alert ends", func(context.Context) error {
		alerts := h.prometheus.fromNow().queryRange(t, alert)
		return fixture.ErrorUnless(len(alerts) == 0, "%v", alerts)
	})
	h.verify().await(t, 0) // An emptied bucket has no pins for up to a minute.
	require.InEpsilon(t, lostRecords*recordBytes, h.status(t).GetBytesWritten()-before, 0.05)
}

// windows returns the backup's windows in the bucket.
func (h healingHost) windows(t *testing.T) (windows []catalog.Dir) {
	require.NoError(t, catalog.Walk(t.Context(), h.bucket, catalog.Root(h.cluster.Cluster.ID, nil), func(dir catalog.Dir) error {
		if dir.Level == catalog.WindowLevel && !dir.IsRelayed() {
			windows = append(windows, dir)
		}
		return nil
	}))
	return windows
}

func (h healingHost) deleteFromBucket(t *testing.T, dir string) {
	keys := slices.DeleteFunc(h.Bucket.Keys(), func(key string) bool { return !strings.HasPrefix(key, dir+"/") })
	_, err := h.bucket.Delete(t.Context(), keys)
	require.NoError(t, err)
}

// archiveAll moves every window to the archive, as GC does after an hour.
func (h healingHost) archiveAll(t *testing.T) {
	archive, err := file.Open(t.Context(), h.archiveDir)
	require.NoError(t, err)
	defer archive.Close()
	compactor, err := compact.New([]backends.Zone{{Name: h.Name, Bucket: h.bucket}}, h.Name, &backends.Zone{Name: "archive", Bucket: archive})
	require.NoError(t, err)
	for _, dir := range h.windows(t) {
		window, err := catalog.ListWindow(t.Context(), compactor.Source(), dir.Path)
		require.NoError(t, err)
		_, err = compactor.Compact(t.Context(), compact.Sources{Objects: window.Objects}, dir.Path, func(*framev1.Entry) bool { return true })
		require.NoError(t, err)
		h.deleteFromBucket(t, dir.Path)
	}
}
