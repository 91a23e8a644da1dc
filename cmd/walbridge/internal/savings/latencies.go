package savings

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/server/relay/cost"
)

// Latencies is the part of the JSON output of `walbridge trial` that savings reads.
// JSON fields may be added, but not changed.
type Latencies struct {
	Class cost.Class `json:"storage_class"`
	// Passed reports whether every bucket passed the checks and was measured.
	Passed       bool                  `json:"passed"`
	Measurements []latency.Measurement `json:"latencies"`
}

// Load reads and validates a file. Its errors include the path.
func (l *Latencies) Load(path string) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err = json.Unmarshal(b, l); err == nil {
		err = l.validate()
	}
	if err != nil {
		return fmt.Errorf("%s: %w; create the file with walbridge trial --output json", path, err)
	}
	return nil
}

func (l *Latencies) validate() error {
	isValid := func(ms float64) bool { return ms > 0 && ms <= 60_000 }
	for i, m := range l.Measurements {
		if m.Bytes <= 0 || !isValid(m.Append.P50) || !isValid(m.Read.P50) {
			return fmt.Errorf("latencies[%d]: object_bytes must be positive, "+
				"and append_ms.p50 and read_ms.p50 above 0 and at most 60000", i)
		}
	}
	switch {
	case l.Class != cost.Zonal && l.Class != cost.Regional:
		return fmt.Errorf("storage_class %q: must be zonal or regional", l.Class)
	case !l.Passed:
		return errors.New("passed: must be true, but the measurement failed or was interrupted")
	case len(l.sizes()) < 2:
		return errors.New("latencies: must have at least two object sizes")
	}
	return nil
}

func (l *Latencies) sizes() (sizes []int) {
	for _, m := range l.Measurements {
		sizes = append(sizes, m.Bytes)
	}
	return slices.Compact(slices.Sorted(slices.Values(sizes)))
}

// medians interpolates between the two nearest object sizes, or extrapolates from the two largest. For each size, it
// uses the slowest bucket. l must be valid.
func (l *Latencies) medians(bytes int) (write, read time.Duration) {
	sizes := l.sizes()
	i, _ := slices.BinarySearch(sizes[1:len(sizes)-1], bytes)
	share := max(0, float64(bytes-sizes[i])/float64(sizes[i+1]-sizes[i]))
	interpolate := func(median func(latency.Measurement) float64) time.Duration {
		slowest := map[int]float64{}
		for _, m := range l.Measurements {
			slowest[m.Bytes] = max(slowest[m.Bytes], median(m))
		}
		lower, upper := slowest[sizes[i]], slowest[sizes[i+1]]
		return time.Duration((lower + share*max(0, upper-lower)) * float64(time.Millisecond))
	}
	return interpolate(func(m latency.Measurement) float64 { return m.Append.P50 }),
		interpolate(func(m latency.Measurement) float64 { return m.Read.P50 })
}
