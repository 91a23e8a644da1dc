package catalog

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
)

// fetchMoved returns batches that were uploaded to the first window.
func fetchMoved(t *testing.T, f *Fetcher, partition int32, offsets storedlog.Range, length int) (batches []byte, err error) {
	moved := Moved{Object: firstWindow + "/gone", TopicID: catalogtest.TopicID, Partition: partition, Offsets: offsets, Length: int64(length)}
	err = f.FetchMoved(t.Context(), moved, func(found []byte) error {
		batches = found
		return nil
	})
	return batches, err
}

// sectionReadHook calls a function before each read of a section of one batch.
type sectionReadHook struct {
	Store
	beforeRead func()
}

func (s sectionReadHook) ReadValid(ctx context.Context, name string, length int, off int64, valid func([]byte) error) ([]byte, error) {
	if length == len(catalogtest.Batch(0, 0)) {
		s.beforeRead()
	}
	return s.Store.ReadValid(ctx, name, length, off, valid)
}

func TestFetchMovedDuringRewrites(t *testing.T) {
	f := catalogtest.New(t)
	want, offsets := catalogtest.Batch(0, 0), storedlog.Range{First: 0, Last: 1}
	var object []string
	rewrite := func() {
		extent, _ := f.PutFrame(nil, f.Section(0, want, 0, 1))
		_, err := f.Quorum().Delete(t.Context(), object)
		require.NoError(t, err)
		object = []string{extent.Object.Name(catalogtest.Cluster)}
	}
	rewrite()
	rewrites := 3
	fetcher := NewFetcher(catalogtest.Cluster, sectionReadHook{f.Quorum(), func() {
		if rewrites > 0 {
			rewrites--
			rewrite()
		}
	}})

	got, err := fetchMoved(t, fetcher, 0, offsets, len(want))
	require.NoError(t, err)
	require.Equal(t, want, got)
	require.Zero(t, rewrites)

	_, err = f.Quorum().Delete(t.Context(), object)
	require.NoError(t, err)
	_, err = fetchMoved(t, fetcher, 0, offsets, len(want))
	require.ErrorIs(t, err, backends.ErrNotFound)
}
