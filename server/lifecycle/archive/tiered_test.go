package archive

import (
	"context"
	"iter"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/catalog"
	"github.com/walbridge/walbridge/server/catalog/storedlog"
	"github.com/walbridge/walbridge/server/catalog/storedlog/storedlogtest"
	"github.com/walbridge/walbridge/server/frame"
)

func TestConformance(t *testing.T) {
	backendtest.Run(t, func(t *testing.T) backends.Bucket { return newFixture(t).open(unwrapped) })
}

// movingBucket archives a window between its listing and the first read.
type movingBucket struct {
	*TieredBucket
	move func()
}

func (m *movingBucket) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	return func(yield func(backends.Object, error) bool) {
		var listed []backends.Object
		for o, err := range m.TieredBucket.List(ctx, dir) {
			if err != nil {
				yield(o, err)
				return
			}
			listed = append(listed, o)
		}
		if len(listed) > 0 {
			m.move()
		}
		for _, o := range listed {
			if !yield(o, nil) {
				return
			}
		}
	}
}

func TestCatalogFindsConcurrentlyArchivedData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := newFixture(t)
		leader := &storedlog.Leader{Epochs: []storedlog.Epoch{{}}}
		fx.put(7, start, 3, section(1, storedlog.Section{Last: 4, Leader: leader}, []storedlogtest.Batch{{Last: 4}}))
		tiered := fx.open(unwrapped)
		m := &movingBucket{TieredBucket: tiered, move: func() {
			window := frame.WindowDir(cluster, broker, 7, start)
			if err := fx.archiver(unwrapped).Store(t.Context(), window); err != nil {
				t.Error(err)
			}
			fx.deleteZonal(tiered, window)
		}}
		c := catalog.New(cluster, m, true, func(*framev1.Entry) bool { return true })
		require.NoError(t, c.Read(t.Context()))
		if logs := c.Logs(); len(logs) != 1 || logs[0].End(0) != 5 {
			t.Errorf("got %+v", logs)
		}
	})
}
