package archive

import (
	"context"
	"iter"
	"testing"
	"testing/synctest"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/catalog"
	"github.com/walbridge/walbridge/server/catalog/storedlog"
	"github.com/walbridge/walbridge/server/catalog/storedlog/storedlogtest"
	"github.com/walbridge/walbridge/server/frame"
)

func TestConformance(t *testing.T) {
	backendtest.Run(t, func(t *testing.T) backends.Bucket { return newRig(t).open(bare) })
}

// moving is a store whose data goes to the archive after a minute was listed, and before it is read.
type moving struct {
	*TieredBucket
	move func()
}

func (m *moving) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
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

func TestACatalogHasWhatIsMovedMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		leads := &storedlog.Leader{Epochs: []storedlog.Epoch{{}}}
		r.put(7, began, 3, section(1, storedlog.Section{Last: 4, Leader: leads}, []storedlogtest.Batch{{Last: 4}}))
		both := r.open(bare)
		m := &moving{TieredBucket: both, move: func() {
			minute := frame.WindowDir(cluster, broker, 7, began)
			if err := r.archiver(bare).Store(t.Context(), minute); err != nil {
				t.Error(err)
			}
			r.empty(both, minute)
		}}
		c := catalog.New(cluster, m, true, func(*framev1.Entry) bool { return true })
		if err := c.Read(t.Context()); err != nil {
			t.Fatal(err)
		}
		if logs := c.Logs(); len(logs) != 1 || logs[0].End(0) != 5 {
			t.Errorf("got %+v", logs)
		}
	})
}
