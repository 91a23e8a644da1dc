package recovery

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/backends/quorum"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/config"
)

var errInjected = errors.New("injected failure")

// failingBucket fails the requests for which fails returns true. It is given the method and the name, such as "List c/pins".
type failingBucket struct {
	backends.Bucket
	fails func(request string) bool
}

func (b failingBucket) Create(ctx context.Context, name string) (backends.Writer, error) {
	if b.fails("Create " + name) {
		return nil, errInjected
	}
	return b.Bucket.Create(ctx, name)
}

func (b failingBucket) Seal(ctx context.Context, dir string) error {
	if b.fails("Seal " + dir) {
		return errInjected
	}
	return b.Bucket.Seal(ctx, dir)
}

func (b failingBucket) ReadAt(ctx context.Context, name string, p []byte, off int64) error {
	if b.fails("ReadAt " + name) {
		return errInjected
	}
	return b.Bucket.ReadAt(ctx, name, p, off)
}

func (b failingBucket) Dirs(ctx context.Context, dir string) ([]string, error) {
	if b.fails("Dirs " + dir) {
		return nil, errInjected
	}
	return b.Bucket.Dirs(ctx, dir)
}

func (b failingBucket) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	if b.fails("List " + dir) {
		return func(yield func(backends.Object, error) bool) { yield(backends.Object{}, errInjected) }
	}
	return b.Bucket.List(ctx, dir)
}

// failurePhase is a part of a restore, which begins when the job shows the progress line with this text.
type failurePhase string

const (
	whileFencing  failurePhase = "waiting for the cluster"
	whileIndexing failurePhase = "objects indexed"
	whileWriting  failurePhase = "MiB written"
)

// during returns whether the restore is in a phase. It calls begin, unless that is nil, when the phase begins.
func (s *scene) during(phase failurePhase, begin func()) (isActive *atomic.Bool) {
	isActive = new(atomic.Bool)
	s.job.Progress = func(line func() string) func() {
		isActive.Store(strings.Contains(line(), string(phase)))
		if isActive.Load() && begin != nil {
			begin()
		}
		return func() {}
	}
	return isActive
}

// failRequests fails the requests with a prefix in all buckets, but only in one phase. The later steps could then succeed.
func failRequests(phase failurePhase, prefix string) func(*scene) {
	return func(s *scene) {
		isActive := s.during(phase, nil)
		for i, bucket := range s.Buckets {
			s.Buckets[i] = failingBucket{bucket, func(request string) bool { return isActive.Load() && strings.HasPrefix(request, prefix) }}
		}
	}
}

// blockFile makes it impossible to write a file of the log directory, by creating a directory with its name.
func blockFile(name string) func(*scene) {
	return func(s *scene) {
		s.during(whileWriting, func() { require.NoError(s.t, os.MkdirAll(filepath.Join(s.dir, name, "obstacle"), 0o755)) })
	}
}

// blockPartitionFile is like blockFile for a file of the partition's directory, which the restore creates itself.
func blockPartitionFile(name string) func(*scene) {
	return func(s *scene) {
		isWriting := s.during(whileWriting, nil)
		for i, bucket := range s.Buckets {
			s.Buckets[i] = failingBucket{bucket, func(string) bool {
				dirs, _ := filepath.Glob(filepath.Join(s.dir, "*-0.partial"))
				if isWriting.Load() && len(dirs) > 0 {
					_ = os.MkdirAll(filepath.Join(dirs[0], name, "obstacle"), 0o755)
				}
				return false
			}}
		}
	}
}

// Condition 4 of package fence: the old daemon can still append in a bucket that was not sealed.
func TestRestoreIgnoresAnUnsealedBucket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScene(t)
		id := strings.Repeat("0", quorum.IDLength)
		for i := range s.Buckets {
			s.Buckets[i] = mem.New(mem.Options{Seals: true})
			s.Put(i, quorum.IDName("c"), []byte(id))
			s.Put(i, quorum.CompleteMarker("c", id), []byte("complete"))
		}
		s.store(0, 9)
		s.storePin()
		isIndexing := s.during(whileIndexing, nil)
		var reads atomic.Int64
		s.Buckets[0] = failingBucket{s.Buckets[0], func(request string) bool {
			if isIndexing.Load() {
				reads.Add(1)
			}
			return strings.HasPrefix(request, "Seal ")
		}}
		ok, output := s.restore()
		require.True(t, ok, output)
		require.Zero(t, reads.Load())
	})
}

// An error of Restore is never exit code 0, which TestRestoreExitCodes shows.
func TestRestoreFailsAtEveryStep(t *testing.T) {
	const window, control = "c/1/0000000007/2026", "no failure"
	steps := map[string]func(*scene){
		control:                        func(*scene) {},
		"describe the cluster":         func(s *scene) { s.cluster.err = errInjected },
		"list the pins":                failRequests(whileFencing, "List c/pins"),
		"read the pins":                failRequests(whileFencing, "ReadAt c/pins"),
		"check the pins' topics":       func(s *scene) { s.cluster.failedAccessCheck = 1 },
		"list the fence markers":       failRequests(whileFencing, "List c/1/epochs"),
		"write the fence marker":       failRequests(whileFencing, "Create c/1/epochs"),
		"seal the open objects":        failRequests(whileFencing, "Seal "),
		"list the brokers":             failRequests(whileIndexing, "Dirs c"),
		"list the windows":             failRequests(whileIndexing, "Dirs c/1/0"),
		"list a window":                failRequests(whileIndexing, "List "+window),
		"read the indexes":             failRequests(whileIndexing, "ReadAt "+window),
		"read the pins again":          failRequests(whileIndexing, "ReadAt c/pins"),
		"check the records' topics":    func(s *scene) { s.cluster.failedAccessCheck = 2 },
		"mark the directory":           blockFile("walbridge-restore"),
		"list a window again":          failRequests(whileWriting, "List "+window),
		"read the records":             failRequests(whileWriting, "ReadAt "+window),
		"write a segment":              blockPartitionFile("00000000000000000000.log.partial"),
		"finish a segment":             blockPartitionFile("00000000000000000000.log"),
		"write the leader epochs":      blockPartitionFile("leader-epoch-checkpoint"),
		"write the partition metadata": blockPartitionFile("partition.metadata"),
		"write the log start offsets":  blockFile("log-start-offset-checkpoint"),
		"write the high watermarks":    blockFile("replication-offset-checkpoint"),
		"describe the cluster again":   func(s *scene) { s.during(whileWriting, func() { s.cluster.err = errInjected }) },
		"find the old broker offline":  func(s *scene) { s.during(whileWriting, func() { s.cluster.liveBrokers = []int32{1} }) },
		"format the directory":         blockFile("meta.properties"),
	}
	for name, breakStep := range steps {
		for _, accepts := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", accept-data-loss ", accepts), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := newScene(t)
					for i := range s.Buckets {
						s.Buckets[i] = mem.New(mem.Options{Seals: true})
					}
					s.store(0, 9)
					s.storePin()
					s.AcceptDataLoss = accepts
					breakStep(s)
					report, err := s.job.Restore(t.Context(), s.RestoreOptions)
					if name == control {
						require.NoError(t, err)
						require.True(t, s.isFormatted())
						return
					}
					require.Error(t, err)
					require.True(t, report == nil || !report.OK && !report.Accepted, "%+v", report)
					_, err = os.ReadFile(filepath.Join(s.dir, "meta.properties"))
					require.Error(t, err, "the directory is formatted")
				})
			})
		}
	}
}

// Two windows each have two objects of two partitions. Whichever request fails, a replay does not report a loss. It fails or is
// complete, and a second run then completes it without duplicates.
func TestEachRequestOfAReplayFails(t *testing.T) {
	want := map[int32][]string{0: {"a", "b", "c", "d"}, 1: {"a", "b", "c", "d"}}
	catalogtest.FailEachRequest(t, func(t *testing.T, failure *catalogtest.Failure) {
		s := newReplayScene(t, "")
		s.job.Config.Zones = make([]config.Zone, 1)
		s.job.Config.Quorum = 1
		s.job.Open = func([]config.Zone) []backends.Zone {
			return []backends.Zone{{Name: "only", Bucket: failure.Wrap(unclosable{s.Buckets[0]})}}
		}
		for i, value := range want[0] {
			offset := int64(i)
			s.Opened = catalogtest.Window.Add(time.Duration(i) * 30 * time.Second)
			s.PutFrame(nil, s.Section(0, encodeBatch(offset, value), offset, offset), s.Section(1, encodeBatch(offset, value), offset, offset))
		}
		s.pins.Partitions[0].HighWatermark = 4
		s.pins.Partitions = append(s.pins.Partitions, &framev1.Pin{TopicId: catalogtest.TopicID[:], Partition: 1, HighWatermark: 4, BackedUp: true})

		failure.Begin()
		report, text, err := s.replay()
		failure.End()
		if err != nil {
			report, text, err = s.replay()
		}
		require.NoError(t, err)
		require.True(t, report.OK, text)
		require.Equal(t, want, s.consumeTarget())
	})
}

// The same for a restore, which must not format the directory before it is complete, even if the operator accepts losses.
func TestEachRequestOfARestoreFails(t *testing.T) {
	catalogtest.FailEachRequest(t, func(t *testing.T, failure *catalogtest.Failure) {
		s := newScene(t)
		s.AcceptDataLoss = true
		second := partition("orders", -1, 1)
		second.Partition = 1
		s.cluster.partitions = append(s.cluster.partitions, second)
		var want []byte
		for n := range int64(4) {
			s.Opened = catalogtest.Window.Add(time.Duration(n) * 30 * time.Second)
			batch := catalogtest.Batch(0, 2*n)
			s.PutFrame(catalogtest.MissingFrom(int(n)), s.Section(0, batch, 2*n, 2*n+1), s.Section(1, batch, 2*n, 2*n+1))
			want = append(want, batch...)
		}
		s.storePin()
		for i, bucket := range s.Buckets {
			s.Buckets[i] = failure.Wrap(bucket)
		}

		failure.Begin()
		_, err := s.job.Restore(t.Context(), s.RestoreOptions)
		failure.End()
		if err != nil {
			require.False(t, s.isFormatted())
			_, err = s.job.Restore(t.Context(), s.RestoreOptions)
		}
		require.NoError(t, err)
		require.True(t, s.isFormatted())
		for _, name := range []string{"orders-0", "orders-1"} {
			got, err := os.ReadFile(filepath.Join(s.dir, name, "00000000000000000000.log"))
			require.NoError(t, err)
			require.Equal(t, want, got, name)
		}
	})
}
