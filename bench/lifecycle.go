package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"

	sdk "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/oklog/ulid/v2"
	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/s3"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/incarnation"
	"github.com/walbridge/walbridge/server/lifecycle/gc"
)

// lifecycleGroup measures the sweep that deletes old data.
func lifecycleGroup(ctx context.Context) ([]Row, error) {
	return runParts(ctx,
		part{[]string{"lifecycle.sweep_rate"}, func(ctx context.Context) ([]Row, error) { return withRealBucket(ctx, sweepRate) }},
		part{[]string{"lifecycle.sweep_memory"}, sweepMemory},
	)
}

const (
	sweptCluster = "bench"
	// sweptBefore is how long before this process a daemon began to store what is swept. It stopped just now.
	sweptBefore = 5 * time.Hour
)

// past is what an earlier daemon stored: objects of length 0, whose names are numbered.
type past struct{ began time.Time }

func newPast() past { return past{time.Now().Add(-sweptBefore).Truncate(time.Minute)} }

func (p past) incarnation() uint32 { return uint32(p.began.Sub(incarnation.Time(0)) / time.Second) }

func (p past) claim() string { return incarnation.ClaimName(sweptCluster, 1, p.incarnation()) }

const claimOfPast = `{"kind":"replicated"}`

// object returns the name of an object that was opened so many minutes after the start.
func (p past) object(minute, n int) string {
	id := frame.ObjectID{Broker: 1, Incarnation: p.incarnation()}
	_ = id.ULID.SetTime(ulid.Timestamp(p.began.Add(time.Duration(minute) * time.Minute)))
	id.ULID[13], id.ULID[14], id.ULID[15] = byte(n>>16), byte(n>>8), byte(n)
	return id.Name(sweptCluster)
}

// last is the one object that is too young to go.
func (p past) last() string { return p.object(int(sweptBefore/time.Minute)-1, 0) }

// sweepOnce sweeps a bucket as the daemon does, but as fast as it can.
func sweepOnce(ctx context.Context, b *s3.Bucket) (uint64, error) {
	now := time.Now()
	s := gc.New(gc.Options{
		ClusterID: sweptCluster, BrokerID: 1, Zones: []backends.Zone{{Name: "a", Bucket: b}}, Quorum: 1,
		Clock:        incarnation.NewClock(now),
		Incarnations: map[uint32]incarnation.Kind{uint32(now.Sub(incarnation.Time(0)) / time.Second): incarnation.Replicated},
		Retention:    time.Hour, MaxOpenTime: 3 * time.Minute, Pins: func() *gc.RetentionPins { return nil }, DeletesPerSecond: 1e9,
	})
	_, err := s.Collect(ctx)
	return s.Status().Zones[0].Deleted, err
}

// sweepRate deletes objects from a real S3 server, by the sweep and by the SDK alone.
func sweepRate(ctx context.Context, b realBucket) ([]Row, error) {
	const objects, calls, perCall = 20_000, 4, 1000
	p := newPast()
	store := func(name, content string) error {
		path := filepath.Join(b.dir, name)
		return errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), 0o644))
	}
	if err := errors.Join(store(p.claim(), claimOfPast), store(p.last(), "")); err != nil {
		return nil, err
	}
	// block stores the objects of ten minutes, and measures how fast they are deleted.
	block := func(rates *[]float64, remove func(ctx context.Context, names []string) error) func() error {
		return func() error {
			names := make([]string, objects)
			for i := range names {
				names[i] = p.object(i*10/objects, i)
				if err := store(names[i], ""); err != nil {
					return err
				}
			}
			start := time.Now()
			if err := remove(ctx, names); err != nil {
				return err
			}
			*rates = append(*rates, objects/time.Since(start).Seconds())
			return nil
		}
	}
	product := func(ctx context.Context, names []string) error {
		deleted, err := sweepOnce(ctx, b.product)
		if err == nil && deleted != uint64(len(names)) {
			err = fmt.Errorf("swept %d objects, want %d", deleted, len(names))
		}
		return err
	}
	bare := bareSweep{b.bare, b.name, calls, perCall}
	var rates [3][]float64
	listing, knowing := block(&rates[1], bare.list), block(&rates[2], bare.delete)
	err := interleave(minBlocks, block(&rates[0], product), func() error { return errors.Join(listing(), knowing()) })
	if err != nil {
		return nil, err
	}
	return []Row{
		compare("lifecycle.sweep_rate", "objects/s", median(rates[0]), median(rates[1]), ">=", 0.8),
		report("lifecycle.sweep_rate_known", "objects/s", median(rates[0]), median(rates[2])),
	}, nil
}

// bareSweep deletes with the SDK alone.
type bareSweep struct {
	client         *sdk.Client
	bucket         string
	calls, perCall int
}

// list finds the objects of each minute, a page at a time, and deletes them, as many minutes at once as the sweep does.
func (b bareSweep) list(ctx context.Context, names []string) error {
	var running errgroup.Group
	running.SetLimit(b.calls)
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
				var some []string
				for _, o := range page.Contents {
					some = append(some, *o.Key)
				}
				if err := b.call(ctx, some); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return running.Wait()
}

// delete deletes objects whose names it knows, which no sweep does.
func (b bareSweep) delete(ctx context.Context, names []string) error {
	var running errgroup.Group
	running.SetLimit(b.calls)
	for some := range slices.Chunk(names, b.perCall) {
		running.Go(func() error { return b.call(ctx, some) })
	}
	return running.Wait()
}

func (b bareSweep) call(ctx context.Context, names []string) error {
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
