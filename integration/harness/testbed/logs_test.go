package testbed

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
)

// Segment boundaries may differ; batches may not.
func TestCompareLogs(t *testing.T) {
	const each = 10
	var log [][]byte
	for offset := int64(0); offset < 100*each; offset += each {
		log = append(log, segmenttest.Batch(offset, each, 1, 5))
	}
	size := int64(len(slices.Concat(log...)))
	flipped := slices.Clone(log)
	flipped[50] = bytes.Clone(log[50])
	flipped[50][len(log[50])-1] ^= 1
	// write rolls a segment at each of the given batch indexes.
	write := func(log [][]byte, at ...int) string {
		dir := t.TempDir()
		for i, first := range at {
			end := len(log)
			if i+1 < len(at) {
				end = at[i+1]
			}
			name := fmt.Sprintf("%020d.log", first*each)
			require.NoError(t, os.WriteFile(filepath.Join(dir, name), slices.Concat(log[first:end]...), 0o644))
		}
		return dir
	}
	torn := slices.Clone(log)
	torn[99] = log[99][:20]
	last := int64(len(log[99]))
	for name, tc := range map[string]struct {
		other          string
		matched, extra int64
		err            string
	}{
		"identical":        {write(log, 0), size, 0, ""},
		"other boundaries": {write(log, 0, 10, 70), size, 0, ""},
		"deleted head":     {write(log, 20), size * 8 / 10, 0, ""},
		"missing tail":     {write(log[:99], 0), size - last, last, ""},
		"torn tail":        {write(torn, 0), size - last, last - 20, ""},
		"flipped bit":      {write(flipped, 0), 0, 0, "offsets 500"},
		"gap":              {write(slices.Delete(slices.Clone(log), 30, 31), 0), 0, 0, "offsets 300 and 310"},
		"no batches":       {write([][]byte{make([]byte, 100)}, 0), 0, 0, "no record batch 100 bytes before the end"},
		"empty":            {write(nil), 0, 0, "no segments"},
	} {
		this := write(log, 0, 50)
		matched, extra, err := CompareLogs(this, tc.other)
		if tc.err != "" {
			require.ErrorContains(t, err, tc.err, name)
			continue
		}
		require.Equal(t, []any{tc.matched, tc.extra, nil}, []any{matched, extra, err}, name)
		matched, extra, err = CompareLogs(tc.other, this)
		require.Equal(t, []any{tc.matched, -tc.extra, nil}, []any{matched, extra, err}, "%s, reversed", name)
	}
}
