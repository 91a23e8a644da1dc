package testbed

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/walbridge/walbridge/server/segment/segmenttest"
)

// Logs may have their segments begin at other offsets, but must have the same batches.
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
	// write begins a segment at each of these batches.
	write := func(log [][]byte, at ...int) string {
		dir := t.TempDir()
		for i, first := range at {
			end := len(log)
			if i+1 < len(at) {
				end = at[i+1]
			}
			name := fmt.Sprintf("%020d.log", first*each)
			if err := os.WriteFile(filepath.Join(dir, name), slices.Concat(log[first:end]...), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		return dir
	}
	torn := slices.Clone(log)
	torn[99] = log[99][:20]
	last := int64(len(log[99]))
	for name, tc := range map[string]struct {
		other      string
		same, more int64
		err        string
	}{
		"the same":          {write(log, 0), size, 0, ""},
		"other segments":    {write(log, 0, 10, 70), size, 0, ""},
		"the first deleted": {write(log, 20), size * 8 / 10, 0, ""},
		"the last missing":  {write(log[:99], 0), size - last, last, ""},
		"the last torn":     {write(torn, 0), size - last, last - 20, ""},
		"one wrong bit":     {write(flipped, 0), 0, 0, "offset 500"},
		"one missing":       {write(slices.Delete(slices.Clone(log), 30, 31), 0), 0, 0, "offset 300, where the other has 310"},
		"no batches":        {write([][]byte{make([]byte, 100)}, 0), 0, 0, "no record batch 100 bytes before the end"},
		"empty":             {write(nil), 0, 0, "no segments"},
	} {
		this := write(log, 0, 50)
		same, more, err := CompareLogs(this, tc.other)
		if tc.err != "" {
			if err == nil || !strings.Contains(err.Error(), tc.err) {
				t.Errorf("%s: error %v, want %q", name, err, tc.err)
			}
			continue
		}
		if err != nil || same != tc.same || more != tc.more {
			t.Errorf("%s: %d bytes are the same, and %d more, error %v; want %d and %d", name, same, more, err, tc.same, tc.more)
		}
		if same, more, err := CompareLogs(tc.other, this); err != nil || same != tc.same || more != -tc.more {
			t.Errorf("%s, the other way: %d bytes are the same, and %d more, error %v; want %d and %d", name, same, more, err, tc.same, -tc.more)
		}
	}
}
