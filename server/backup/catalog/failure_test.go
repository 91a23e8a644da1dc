package catalog_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/recovery/inventory"
	"github.com/walbridge/walbridge/recovery/logreader"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
)

// Two windows each have two objects of two partitions, and the first window has a summary. A failed request is never taken for a loss
// or for an empty directory: each reader fails, or returns everything.
func TestEachRequestFails(t *testing.T) {
	batches := slices.Concat(catalogtest.Batch(0, 0), catalogtest.Batch(0, 2), catalogtest.Batch(0, 4), catalogtest.Batch(0, 6))
	for name, read := range map[string]func(*testing.T, catalog.Store) error{
		"read the logs": func(t *testing.T, store catalog.Store) error {
			topics, err := inventory.Read(t.Context(), catalog.New(catalogtest.Cluster, store, func(catalog.Partition) bool { return true }), time.Hour)
			if err != nil {
				return err
			}
			require.Len(t, topics, 1)
			var selections []logreader.Selection
			for _, l := range topics[0].Logs {
				require.True(t, l.Plan().IsComplete(), "%+v", l.Plan())
				selections = append(selections, logreader.Selection{Log: &l, Range: l.Known()})
			}
			got := make([][]byte, len(selections))
			err = logreader.Read(t.Context(), store, selections, func(i int, c logreader.Chunk) error {
				require.NoError(t, c.Lost)
				got[i] = append(got[i], c.Batches...)
				return nil
			})
			if err == nil {
				require.Equal(t, [][]byte{batches, batches}, got)
			}
			return err
		},
		"find batches": func(t *testing.T, store catalog.Store) error {
			want := catalogtest.Batch(0, 2)
			got, err := catalog.FetchMoved(t, catalog.NewFetcher(catalogtest.Cluster, store), 1, storedlog.Range{First: 2, Last: 3}, len(want))
			require.NotErrorIs(t, err, backends.ErrNotFound)
			if err == nil {
				require.Equal(t, want, got)
			}
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			errors := 0
			catalogtest.FailEachRequest(t, func(t *testing.T, failure *catalogtest.Failure) {
				f := catalogtest.New(t)
				for n := range int64(4) {
					f.Opened = catalogtest.Window.Add(time.Duration(n) * 30 * time.Second)
					batch := catalogtest.Batch(0, 2*n)
					f.PutFrame(catalogtest.MissingFrom(int(n)), f.Section(0, batch, 2*n, 2*n+1), f.Section(1, batch, 2*n, 2*n+1))
				}
				w, summary := catalog.Summarize(t, f, catalog.FirstWindow)
				set := &framev1.PinSet{}
				for partition := range int32(2) {
					pin := &framev1.Pin{TopicId: catalogtest.TopicID[:], Topic: catalogtest.Topic, Partition: partition, HighWatermark: 8, BackedUp: true}
					set.Partitions = append(set.Partitions, pin)
				}
				for zone := range f.Buckets {
					f.Put(zone, w.SummaryName(), summary)
					f.Put(zone, "c/pins/1-0", catalog.MarshalChecksummed(set))
					f.Buckets[zone] = failure.Wrap(f.Buckets[zone])
				}
				failure.Begin()
				if read(t, f.Quorum()) != nil {
					errors++
				}
			})
			require.Positive(t, errors)
		})
	}
}
