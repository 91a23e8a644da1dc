package gc

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/incarnation"
)

// listFailure is a bucket that cannot list one directory.
type listFailure struct {
	backends.Bucket
	dir string
}

func (b listFailure) Dirs(ctx context.Context, dir string) ([]string, error) {
	if dir == b.dir {
		return nil, errDown
	}
	return b.Bucket.Dirs(ctx, dir)
}

// Every object is RF=1 data past its retention, so only pins and listing errors protect it.
func TestCollectRetainsPinnedData(t *testing.T) {
	previous, own := incarnationAt("09:00"), incarnationAt("12:00")
	windows := []Window{{previous, at("09:10")}, {previous, at("09:20")}, {own, at("12:10")}, {own, at("12:20")}}
	unpinned := Window{own, at("15:00")}
	for name, tc := range map[string]struct {
		pins    *RetentionPins
		failDir string
		want    []Window
	}{
		"no pin":                     {pins: &RetentionPins{Oldest: unpinned}},
		"no agent report":            {want: windows},
		"pin in this incarnation":    {pins: &RetentionPins{Oldest: windows[3]}, want: windows[3:]},
		"pin in earlier incarnation": {pins: &RetentionPins{Oldest: windows[1]}, want: windows[1:]},
		"before the checkpoint":      {pins: &RetentionPins{First: windows[1], Oldest: unpinned}, want: windows[:1]},
		"partial listing": {
			pins: &RetentionPins{Oldest: unpinned}, failDir: frame.IncarnationDir(cluster, broker, own), want: windows,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				bucket := &checkedBucket{Bucket: mem.New(mem.Options{})}
				for _, w := range windows {
					bucket.put(t, objectName(w.Incarnation, w.Time), "frame")
				}
				zone := &listFailure{bucket.Bucket, tc.failDir}
				c := New(Options{
					ClusterID: cluster, BrokerID: broker, Zones: []backends.Zone{{Bucket: zone}}, Quorum: 1,
					Clock: incarnation.NewClock(at("12:00")), Retention: time.Hour,
					Incarnations: map[uint32]incarnation.Kind{own: incarnation.Unreplicated},
					Pins:         func() *RetentionPins { return tc.pins },
				})
				time.Sleep(3 * time.Hour)
				_, err := c.Collect(t.Context())
				require.Equal(t, tc.failDir != "", err != nil, "error: %v", err)
				zone.dir = ""
				require.Equal(t, tc.want, c.listBuckets(t.Context(), true)[0].windows)
			})
		})
	}
}

func objectName(number uint32, opened time.Time) string {
	id := ulid.MustNew(ulid.Timestamp(opened), ulid.DefaultEntropy())
	return frame.ObjectID{Broker: broker, Incarnation: number, ULID: id}.Name(cluster)
}
