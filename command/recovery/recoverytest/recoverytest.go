// Package recoverytest is the part of the backends' conformance suite that runs a recovery. It is separate from package backendtest,
// which must not depend on the server.
package recoverytest

import (
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/command/recovery"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/config"
)

const failureTime = 5 * time.Second

// Failure makes a store reject all listings or all reads until end is called. op is faulty.List or faulty.Read.
type Failure func(op faulty.Op) (end func())

// RunWithFailure checks that `verify` and `export` complete if the bucket with the only copy rejects its listings, or its reads, for five
// seconds. The bucket must be empty. The check works in a synctest bubble.
func RunWithFailure(t *testing.T, b backends.Bucket, fail Failure) {
	job := storeBackup(t, b)
	for _, op := range []faulty.Op{faulty.List, faulty.Read} {
		dir := t.TempDir()
		start := time.Now()
		time.AfterFunc(failureTime, fail(op))
		var commands sync.WaitGroup
		commands.Go(func() {
			listing, err := job.List(t.Context(), false)
			if err == nil {
				_, err = listing.Verify()
			}
			assert.NoError(t, err, "verify while each %v fails", op)
		})
		commands.Go(func() {
			_, err := job.Export(t.Context(), recovery.ExportOptions{
				Selection: recovery.Selection{Topic: catalogtest.Topic, Partition: -1}, EndOffset: storedlog.MaxOffset, Dir: dir,
			})
			assert.NoError(t, err, "export while each %v fails", op)
		})
		commands.Wait()
		require.GreaterOrEqual(t, time.Since(start), failureTime, "the commands have not waited for a %v", op)
		exported, err := os.ReadFile(filepath.Join(dir, "orders-0", "00000000000000000000.log"))
		require.NoError(t, err)
		require.Equal(t, catalogtest.Batch(0, 0), exported)
	}
}

// storeBackup stores one batch and its pin, and returns a job that reads them.
func storeBackup(t *testing.T, b backends.Bucket) recovery.Job {
	f := catalogtest.New(t)
	f.Opened = time.Now().Add(-time.Minute)
	f.PutBatches(0, 0, 1, catalogtest.OnlyIn(0))
	now := time.Now().UnixMilli()
	pin := &framev1.Pin{TopicId: catalogtest.TopicID[:], Topic: catalogtest.Topic, HighWatermark: 2, BackedUp: true, ReportedAtMs: now}
	f.Put(0, "c/pins/1-0", catalog.MarshalChecksummed(&framev1.PinSet{Partitions: []*framev1.Pin{pin}, ReportedAtMs: now}))
	for object, err := range f.Buckets[0].List(t.Context(), "") {
		require.NoError(t, err)
		content, err := backends.ReadSmall(t.Context(), f.Buckets[0], object)
		require.NoError(t, err)
		require.NoError(t, backends.Write(t.Context(), b, object.Name, content))
	}
	return recovery.Job{
		Config:   &config.Config{ClusterID: catalogtest.Cluster, Zones: make([]config.Zone, 1), Quorum: 1, Retention: config.Duration(time.Hour)},
		Open:     func([]config.Zone) []backends.Zone { return []backends.Zone{{Name: "only", Bucket: unclosed{b}}} },
		Progress: func(func() string) func() { return func() {} },
	}
}

// unclosed lets several jobs use a bucket.
type unclosed struct{ backends.Bucket }

func (unclosed) Close() error { return nil }
