package logreader

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
)

// The first window fills a step, and has a section with the lost offsets 2 to 5. Only the next step finds the later process's records.
func TestLaterProcessIsFoundInALaterStep(t *testing.T) {
	f := catalogtest.New(t)
	f.PutBatches(0, 0, 3, nil)
	const sectionsPerFrame = 5000
	for first := int64(0); first < maxStepSections; first += sectionsPerFrame {
		var sections []frame.Section
		for offset := first; offset < first+sectionsPerFrame; offset++ {
			sections = append(sections, f.Section(1, segmenttest.Batch(offset, 1, 0, 5), offset, offset))
		}
		f.PutFrame(nil, sections...)
	}
	f.Opened = f.Opened.Add(time.Minute)
	rewritten := f.Section(0, segmenttest.Batch(2, 1, 0, 9), 2, 2)
	rewritten.Entry.BrokerEpoch = 1
	f.PutFrame(nil, rewritten)

	logs := readLogs(t, f)
	selections := []Selection{{Log: &logs[0], Range: logs[0].Known()}, {Log: &logs[1], Range: logs[1].Known()}}
	var got []byte
	require.NoError(t, Read(t.Context(), f.Quorum(), selections, func(i int, c Chunk) error {
		if i == 0 {
			got = append(got, c.Batches...)
		}
		return nil
	}))
	require.Equal(t, slices.Concat(catalogtest.Batch(0, 0), rewritten.Chunks[0]), got)
}
