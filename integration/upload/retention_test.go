//go:build integration && release

package upload_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/internal/sim"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

const (
	gcInterval = time.Minute
	// maxOpenTime is how long an object can accept appends: three times combine.object_age, plus timeouts.copy.
	maxOpenTime   = 14 * time.Second
	retentionYAML = `retention: %v
combine:
  object_age: 3s
timeouts:
  copy: 5s
`
)

// TestRetention kills daemons at random under load. GC must bound the size of the buckets, retain the backup while it is
// in the log, and eventually delete everything else.
func TestRetention(t *testing.T) {
	t.Parallel()
	const (
		relayed    = "relayed"
		backedUp   = "backed-up"
		partitions = 3
		zones      = 3
		retention  = time.Minute
		// duration must exceed the three minutes of bucketUsage.maxAge by enough to violate the size bound without GC.
		duration = 5 * time.Minute
	)
	buckets, err := os.MkdirTemp(testbed.TmpfsDir(), "retention")
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, os.RemoveAll(buckets)) })
	c := fixture.Start(t, testbed.Config{
		Zones: zones, ZonesDir: buckets, Upload: backedUp,
		DaemonYAML: fmt.Sprintf(retentionYAML, retention),
		// Make the relay write objects too, despite the low volume.
		RelayAll: true, FreeRequests: true,
	})
	require.NoError(t, c.CreateTopic(t.Context(), relayed, partitions, nil))
	require.NoError(t, c.CreateTopicOn(t.Context(), backedUp, nil, []int32{1}, []int32{2}, []int32{zones}))
	require.NoError(t, c.Relay(t.Context(), true))
	deleteOldest := func(percent int64) {
		var offsets kadm.Offsets
		listOffsets(t, c.Admin().ListEndOffsets, backedUp).Each(func(o kadm.ListedOffset) {
			offsets.AddOffset(o.Topic, o.Partition, o.Offset*percent/100, -1)
		})
		deleteRecords(t, c, offsets)
	}

	loadStart := time.Now()
	producers := []*load.Steady{
		c.Produce(t, load.SteadyConfig{Topic: relayed, Partitions: partitions, Rate: 60, Bytes: 4000, Producers: 4}),
		c.Produce(t, load.SteadyConfig{Topic: backedUp, Partitions: partitions, Rate: 5}),
	}
	usage := bucketUsage{dir: buckets, maxAge: retention + 2*gcInterval}
	random := rand.New(rand.NewPCG(sim.Seed(t), 0))
	killDaemons := func(d time.Duration) {
		for end := time.Now().Add(d); time.Now().Before(end); {
			usage.sampleFor(t, min(time.Until(end), time.Duration(1000+random.IntN(14_000))*time.Millisecond))
			victim := c.Zones[random.IntN(zones)].Daemon
			victim.Kill()
			usage.sampleFor(t, time.Duration(random.IntN(2000))*time.Millisecond)
			require.NoError(t, victim.Start(t.Context()))
		}
	}
	killDaemons(duration / 2)
	deleteOldest(50) // Advances the retention pins.
	killDaemons(duration / 2)
	for _, p := range producers {
		require.NoError(t, p.Stop(t.Context()))
		require.Positive(t, p.Acked())
	}
	loadEnd := time.Now()
	require.NoError(t, producers[0].Verify(t.Context()))
	t.Attr("peak_bytes", fmt.Sprint(usage.peakBytes))
	t.Attr("peak_over_bound", fmt.Sprintf("%.2f", usage.peakRatio))
	require.Positive(t, usage.peakBytes)
	require.LessOrEqual(t, usage.peakRatio, 1.2, "stored bytes / bytes written in the last %v", usage.maxAge)

	// An object expires relative to the end of its one-minute window.
	timeout := time.Minute + maxOpenTime + retention + 2*gcInterval
	awaitDeletion(t, c, timeout, func() []string {
		return slices.DeleteFunc(objectsOpenedBefore(t, buckets, loadEnd), func(name string) bool {
			return !isRelayed(name)
		})
	})
	// The backup is now older than the retention too.
	requireFullyStored(t, c, buckets, backedUp, partitions)
	deleteOldest(100)
	// GC inspects a pinned window again after an eighth of its age. The oldest window begins up to a minute before the load.
	oldestAge := time.Since(loadStart) + time.Minute
	recheckInterval := oldestAge / 8
	awaitDeletion(t, c, timeout+recheckInterval, func() []string { return objectsOpenedBefore(t, buckets, loadEnd) })
}

// awaitDeletion waits until GC has deleted all objects that remaining returns.
func awaitDeletion(t *testing.T, c *fixture.Cluster, timeout time.Duration, remaining func() []string) {
	t.Helper()
	require.NotEmpty(t, remaining())
	start := time.Now()
	for len(remaining()) > 0 && time.Since(start) < timeout {
		time.Sleep(2 * time.Second)
		require.NoError(t, c.ExitErr())
	}
	require.Empty(t, remaining(), "objects left after %v:\n%s", timeout, explainGC(t, c))
	t.Logf("objects deleted after %v", time.Since(start).Round(time.Second))
}

// explainGC returns the decision for each window, from a dry run of GC on every daemon.
func explainGC(t *testing.T, c *fixture.Cluster) (decisions string) {
	for _, z := range c.Zones {
		stream, err := z.Daemon.Client().RunGC(t.Context(), &walbridgev1.RunGCRequest{DryRun: true})
		for err == nil {
			var window *walbridgev1.RunGCResponse
			if window, err = stream.Recv(); err == nil {
				decisions += fmt.Sprintf("broker %d: %v\n", z.Broker.ID, window)
			}
		}
		require.ErrorIs(t, err, io.EOF, "GC of broker %d", z.Broker.ID)
	}
	return decisions
}

// requireFullyStored requires that no object is corrupt, and that a quorum of buckets has every record of an RF=1 topic,
// with the bytes of the broker's log.
func requireFullyStored(t *testing.T, c *fixture.Cluster, buckets, topic string, partitions int) {
	out, err := c.Zones[0].Daemon.Run(t.Context(), "backup", "verify", "--rate", "0B")
	require.NoError(t, err, "%s", out)
	frames := durableFrames(t, buckets, len(c.Zones)/2+1)
	starts, ends := listOffsets(t, c.Admin().ListStartOffsets, topic), listOffsets(t, c.Admin().ListEndOffsets, topic)
	require.Len(t, ends[topic], partitions)
	for partition, end := range ends[topic] {
		inLog := storedlog.Range{First: starts[topic][partition].Offset, Last: end.Offset - 1}
		log := readLog(t, c, partitionName(topic, partition))
		var stored storedlog.Ranges
		for _, f := range frames {
			for i, e := range f.Index.GetEntries() {
				if e.GetRestorable() && e.GetTopic() == topic && e.GetPartition() == partition && e.GetLastOffset() >= inLog.First {
					require.True(t, bytes.Contains(log, f.Entry(i)), "the section differs from the log: %v", e)
					stored = stored.Add(storedlog.Range{First: e.GetBaseOffset(), Last: e.GetLastOffset()})
				}
			}
		}
		require.NotEmpty(t, stored, "partition %d", partition)
		require.Equal(t, inLog.Last, stored[len(stored)-1].Last, "last stored offset of partition %d", partition)
		require.Empty(t, stored.Gaps(inLog), "missing offsets of partition %d", partition)
	}
}

// readLog returns the concatenated segment files of an RF=1 partition.
func readLog(t *testing.T, c *fixture.Cluster, partition string) (log []byte) {
	for _, z := range c.Zones {
		for _, dir := range z.Broker.LogDirs {
			for _, path := range glob(t, dir, partition, "*.log") {
				log = append(log, fixture.ReadFile(t, path)...)
			}
		}
	}
	return log
}

// durableFrames returns the frames that a quorum of buckets has. It tolerates concurrent deletions.
func durableFrames(t *testing.T, buckets string, quorum int) (frames []frame.Scanned) {
	replicas := map[string]int{} // by object and position
	for path := range fileSizes(t, buckets) {
		_, name, _ := strings.Cut(path, "/")
		if _, _, err := frame.ParseName(name); err != nil {
			continue
		}
		content, err := os.ReadFile(filepath.Join(buckets, path))
		if !errors.Is(err, fs.ErrNotExist) {
			require.NoError(t, err)
		}
		read := func(p []byte, off int64, _ func([]byte) error) error {
			if off+int64(len(p)) > int64(len(content)) {
				return backends.ErrRange
			}
			copy(p, content[off:])
			return nil
		}
		for f, scanErr := range frame.Scan(name, read, frame.Whole) {
			if scanErr != nil {
				break // A killed daemon can leave a partial frame.
			}
			key := fmt.Sprint(name, "@", f.Position)
			if replicas[key]++; replicas[key] == quorum {
				frames = append(frames, f)
			}
		}
	}
	return frames
}

// bucketUsage compares the total size of file:// buckets with the bytes written to them in the last maxAge.
type bucketUsage struct {
	dir    string
	maxAge time.Duration

	sizes     map[string]int64
	writes    []bucketWrite
	peakBytes int64
	peakRatio float64
}

type bucketWrite struct {
	at    time.Time
	bytes int64
}

// sampleFor takes a sample every second for d.
func (u *bucketUsage) sampleFor(t *testing.T, d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(min(time.Second, time.Until(end))) {
		var total, written, recent int64
		sizes := fileSizes(t, u.dir)
		for path, size := range sizes {
			total += size
			written += size - u.sizes[path]
		}
		u.sizes, u.writes = sizes, append(u.writes, bucketWrite{time.Now(), written})
		u.writes = slices.DeleteFunc(u.writes, func(w bucketWrite) bool { return time.Since(w.at) >= u.maxAge })
		for _, w := range u.writes {
			recent += w.bytes
		}
		u.peakBytes = max(u.peakBytes, total)
		u.peakRatio = max(u.peakRatio, float64(total)/float64(max(1, recent)))
	}
}

// fileSizes returns the size of each file by "<bucket>/<name>". It tolerates concurrent deletions.
func fileSizes(t *testing.T, buckets string) map[string]int64 {
	sizes := map[string]int64{}
	require.NoError(t, filepath.Walk(buckets, func(path string, info fs.FileInfo, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err == nil && !info.IsDir() {
			sizes[strings.TrimPrefix(path, buckets+"/")] = info.Size()
		}
		return err
	}))
	return sizes
}

func objectsOpenedBefore(t *testing.T, buckets string, cutoff time.Time) (names []string) {
	for path := range fileSizes(t, buckets) {
		_, name, _ := strings.Cut(path, "/")
		if _, id, err := frame.ParseName(name); err == nil && ulid.Time(id.ULID.Time()).Before(cutoff) {
			names = append(names, name)
		}
	}
	return names
}

func isRelayed(object string) bool {
	_, id, err := frame.ParseName(object)
	return err == nil && id.Incarnation == incarnation.Relay
}
