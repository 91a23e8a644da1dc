package main

import (
	"context"
	"log/slog"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/gcs"
	"github.com/walbridge/walbridge/backends/gcs/gcstest"
	"github.com/walbridge/walbridge/pool"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/write/appender"
	"github.com/walbridge/walbridge/server/write/combine"
)

// gcsWritePath is Walbridge's combiner and writer pool, in this process, with one bucket and no linger.
type gcsWritePath struct{ *combine.Combiner }

func startGCSWritePath(t *trial, address string) gcsWritePath {
	const appends = 32 // The default of combine.max_frames_per_object.
	b := openGCS(t, address)
	identity := frame.Identity{ClusterID: clusterID, BrokerID: brokerID, Incarnation: 1}
	opener := &appender.Opener{Bucket: b, Identity: identity, Logger: slog.New(slog.DiscardHandler)}
	queue := pool.New(pool.Options[appender.Object]{Load: opener.Open, Discard: opener.Discard, MinDepth: 16})
	c, err := combine.New(combine.Options{
		Identity: identity,
		Appender: appender.Options{Objects: queue, Caps: b.Caps(), Rotation: appender.Rotation{Appends: appends, Bytes: 1 << 30}},
	})
	require.NoError(t, err)
	t.background(func(ctx context.Context) error { queue.Run(ctx); return nil })
	t.background(func(ctx context.Context) error { c.Run(ctx); return nil })
	return gcsWritePath{c}
}

func openGCS(t *trial, address string) *gcs.Bucket {
	ctx, cancel := context.WithTimeout(t.ctx, 10*time.Second)
	defer cancel()
	options := gcs.Options{Bucket: gcsBucket, Mode: gcs.Zonal, ClientOptions: gcstest.ClientOptions(address)}
	b, err := gcs.Open(ctx, options)
	require.NoError(t, err)
	t.cleanup(b.Close)
	return b
}

func (g gcsWritePath) writeSequentially(t *trial, p []byte, n int) []float64 {
	sections := gcsSections(p)
	return timeSequential(t, n, func(int) error {
		_, err := g.Copy(t.ctx, sections, combine.Awaited)
		return err
	})
}

func gcsSections(p []byte) []frame.Section {
	id := []byte("0123456789abcdef")
	return []frame.Section{{
		Entry: &framev1.Entry{
			TopicId: id, Topic: "bench", SegmentId: id, Length: uint32(len(p)), Crc32C: backends.Checksum(p),
		},
		Chunks: [][]byte{p},
	}}
}
