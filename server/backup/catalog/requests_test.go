package catalog

import (
	"fmt"
	"path"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/format/frame"
)

func TestLargeSummariesAreNotAllReadAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const windows, summaryBytes = 12, indexBudgetBytes / 5
		f := catalogtest.New(t)
		for n := range int64(windows) {
			f.Opened = catalogtest.Window.Add(time.Duration(n) * time.Minute)
			f.PutBatches(0, 2*n, 1, nil)
			w, err := ListWindow(t.Context(), f.Quorum(), fmt.Sprintf("%s/20261201T12%02d", path.Dir(firstWindow), n))
			require.NoError(t, err)
			f.Put(0, w.SummaryName(), make([]byte, summaryBytes))
		}
		watched := catalogtest.Watch(f)
		require.Equal(t, storedlog.Ranges{{Last: 2*windows - 1}}, readLogs(t, f)[0].Stored())
		require.Greater(t, watched.PeakBytes(), summaryBytes)
		require.LessOrEqual(t, watched.PeakBytes(), indexBudgetBytes)
	})
}

func TestOmittedLocationsChangeNoVerdict(t *testing.T) {
	f := catalogtest.New(t)
	for _, n := range []int64{0, 1, 1, 2, 4, 5} {
		f.Opened = f.Opened.Add(time.Minute)
		f.PutBatches(0, 2*n, 1, nil)
	}
	c := New(catalogtest.Cluster, f.Quorum(), func(Partition) bool { return true })
	c.OmitsLocations = true
	require.NoError(t, c.Read(t.Context()))
	got, want := c.Logs()[0], readLogs(t, f)[0]
	require.Len(t, got.spans, 1)
	require.Equal(t, want.Plan(), got.Plan())
	first, last := got.Uploads()
	require.Equal(t, []time.Time{catalogtest.Window.Add(time.Minute), f.Opened}, []time.Time{first, last})
}

// The topics a, b and c share one lineage, which the summary has only in the first group.
func TestSummaryWithoutOtherTopics(t *testing.T) {
	f := catalogtest.New(t)
	var sections []frame.Section
	for i, topic := range []string{"a", "b", "c", "d", "b"} {
		f.Epochs = []*framev1.EpochStart{{}, {Epoch: int32(1 + i/3), StartOffset: 4}}
		s := f.Section(int32(i), catalogtest.Batch(0, 0), 0, 1)
		s.Entry.Topic = topic
		sections = append(sections, s)
	}
	f.PutFrame(nil, sections...)
	w, _ := summarize(t, f, firstWindow)
	whole, err := w.Summarize(t.Context(), f.Quorum())
	require.NoError(t, err)
	for zone := range f.Buckets {
		f.Put(zone, w.SummaryName(), whole.Marshal())
	}
	w, err = ListWindow(t.Context(), f.Quorum(), firstWindow)
	require.NoError(t, err)
	groupsOf := func(topic string, hasTopic func(string) bool) (groups []string, decoded int) {
		summary := w.readStoredSummary(t.Context(), f.Quorum(), hasTopic)
		require.NotNil(t, summary)
		for _, g := range summary.Groups {
			if g.GetLastEntry().GetTopic() == topic {
				groups = append(groups, g.String())
			}
		}
		return groups, len(summary.Groups)
	}
	for topic, wantDecoded := range map[string]int{"a": 1, "b": 4, "c": 2, "d": 1, "e": 0} {
		want, _ := groupsOf(topic, nil)
		got, decoded := groupsOf(topic, func(name string) bool { return name == topic })
		require.Equal(t, want, got, topic)
		require.Equal(t, wantDecoded, decoded, topic)
	}

	withoutEntry := MarshalChecksummed(&framev1.WindowSummary{Groups: []*framev1.SectionGroup{{Bytes: 1}}})
	for _, malformed := range [][]byte{withoutEntry[:len(withoutEntry)-checksumBytes], withoutEntry[:3]} {
		require.Equal(t, malformed, withoutOtherTopics(malformed, func(string) bool { return false }))
	}
}
