package main

import (
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"

	sdk "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/backends/s3"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/incarnation"
	"github.com/walbridge/walbridge/server/lifecycle/gc"
)

// lifecycleGroup measures the GC of expired objects.
func lifecycleGroup(ctx context.Context) ([]Row, error) {
	return runBenchmarks(ctx, trialOf(gcRate, "lifecycle.sweep_rate"), trialOf(gcMemory, "lifecycle.sweep_memory"))
}

// incarnationAge is how long ago the previous daemon incarnation started. It has just stopped.
const incarnationAge = 5 * time.Hour

// oldIncarnation generates the object names of the previous daemon incarnation.
type oldIncarnation struct{ start time.Time }

func newOldIncarnation() oldIncarnation {
	return oldIncarnation{time.Now().Add(-incarnationAge).Truncate(time.Minute)}
}

func (p oldIncarnation) incarnation() uint32 {
	return uint32(p.start.Sub(incarnation.Time(0)) / time.Second)
}

func (p oldIncarnation) claim() string { return incarnation.ClaimName(clusterID, 1, p.incarnation()) }

const replicatedClaim = `{"kind":"replicated"}`

// object returns the name of the nth object in the given one-minute window.
func (p oldIncarnation) object(minute, n int) string {
	id := frame.ObjectID{Broker: 1, Incarnation: p.incarnation()}
	_ = id.ULID.SetTime(ulid.Timestamp(p.start.Add(time.Duration(minute) * time.Minute)))
	id.ULID[13], id.ULID[14], id.ULID[15] = byte(n>>16), byte(n>>8), byte(n)
	return id.Name(clusterID)
}

// last returns the only object that has not expired.
func (p oldIncarnation) last() string { return p.object(int(incarnationAge/time.Minute)-1, 0) }

// runGC runs one GC pass without a rate limit, which must delete the given number of objects.
func runGC(ctx context.Context, b *s3.Bucket, objects int) error {
	now := time.Now()
	store, err := quorum.New([]backends.Zone{{Name: "a", Bucket: b}}, quorum.Relaxed)
	if err != nil {
		return err
	}
	s := gc.New(gc.Options{
		ClusterID: clusterID, BrokerID: 1, Zones: []backends.Zone{{Name: "a", Bucket: b}}, Quorum: 1,
		Store:        store,
		Clock:        incarnation.NewClock(now),
		Incarnations: map[uint32]incarnation.Kind{uint32(now.Sub(incarnation.Time(0)) / time.Second): incarnation.Replicated},
		Retention:    time.Hour, MaxOpenTime: 3 * time.Minute, Report: func() gc.Report { return gc.Report{} },
		DeletesPerSecond: 1e9,
	})
	_, err = s.Collect(ctx)
	if deleted := s.Status().Zones[0].Deleted; err == nil && deleted != uint64(objects) {
		err = fmt.Errorf("deleted %d objects, want %d", deleted, objects)
	}
	return err
}

// gcRate compares the deletion rates of GC and the bare SDK on a real S3 server.
func gcRate(t *trial) []Row {
	const objects, concurrency, batchSize = 20_000, 4, 1000
	b, p := startRealBucket(t), newOldIncarnation()
	store := func(name, content string) {
		path := filepath.Join(b.dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		require.NoError(t, os.WriteFile(path, []byte(content), 0o644))
	}
	store(p.claim(), replicatedClaim)
	store(p.last(), "")
	type deleter = func(ctx context.Context, names []string) error
	// For each deleter, block fills ten windows and measures the objects deleted per second.
	block := func(deleters []deleter) (rates []float64, _ error) {
		for _, remove := range deleters {
			names := make([]string, objects)
			for i := range names {
				names[i] = p.object(i*10/objects, i)
				store(names[i], "")
			}
			start := time.Now()
			require.NoError(t, remove(t.ctx, names))
			rates = append(rates, objects/time.Since(start).Seconds())
		}
		return rates, nil
	}
	product := func(ctx context.Context, names []string) error { return runGC(ctx, b.product, len(names)) }
	bare := sdkDeleter{b.bare, b.name, concurrency, batchSize}
	rate, baselines, err := interleaveMany([]deleter{product}, []deleter{bare.listAndDelete, bare.deleteKnown}, block)
	require.NoError(t, err)
	return []Row{
		compare("lifecycle.sweep_rate", "objects/s", rate[0], baselines[0], ">=", 0.8),
		report("lifecycle.sweep_rate_known", "objects/s", rate[0]).withBaseline(baselines[1]),
	}
}

// sdkDeleter is the baseline for GC.
type sdkDeleter struct {
	client                 *sdk.Client
	bucket                 string
	concurrency, batchSize int
}

// listAndDelete lists and deletes each window page by page, with the same concurrency as GC.
func (b sdkDeleter) listAndDelete(ctx context.Context, names []string) error {
	var running errgroup.Group
	running.SetLimit(b.concurrency)
	dirs := map[string]bool{}
	for _, name := range names {
		dirs[path.Dir(name)+"/"] = true
	}
	for dir := range dirs {
		running.Go(func() error {
			pages := sdk.NewListObjectsV2Paginator(b.client, &sdk.ListObjectsV2Input{Bucket: &b.bucket, Prefix: &dir})
			for pages.HasMorePages() {
				page, err := pages.NextPage(ctx)
				if err != nil {
					return err
				}
				var batch []string
				for _, o := range page.Contents {
					batch = append(batch, *o.Key)
				}
				if err := b.deleteBatch(ctx, batch); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return running.Wait()
}

// deleteKnown skips the listing, which GC cannot do.
func (b sdkDeleter) deleteKnown(ctx context.Context, names []string) error {
	var running errgroup.Group
	running.SetLimit(b.concurrency)
	for batch := range slices.Chunk(names, b.batchSize) {
		running.Go(func() error { return b.deleteBatch(ctx, batch) })
	}
	return running.Wait()
}

func (b sdkDeleter) deleteBatch(ctx context.Context, names []string) error {
	ids := make([]types.ObjectIdentifier, len(names))
	for i := range names {
		ids[i].Key = &names[i]
	}
	out, err := b.client.DeleteObjects(ctx, &sdk.DeleteObjectsInput{Bucket: &b.bucket, Delete: &types.Delete{Objects: ids}})
	if err == nil && len(out.Deleted) != len(names) {
		err = fmt.Errorf("%d of %d objects were deleted", len(out.Deleted), len(names))
	}
	return err
}
