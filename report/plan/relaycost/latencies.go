package relaycost

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/internal/inputfile"
	"github.com/walbridge/walbridge/server/cost"
)

// maxValidLatencyMS is the highest median latency that a file may have.
const maxValidLatencyMS = 60_000

// Latencies has the measured latencies of real buckets, for objects of several sizes. It is the part of the JSON output of
// `walbridge trial` that the report reads. JSON fields may be added, but not changed.
type Latencies struct {
	// Class is the storage class of the buckets.
	Class cost.Class `json:"storage_class"`
	// Passed reports whether every bucket passed the checks and was measured.
	Passed bool `json:"passed"`
	// Measurements can have several elements with the same object size, for different buckets.
	Measurements []latency.Measurement `json:"latencies"`
	// Conditions describes the trial during which the latencies were measured.
	Conditions TrialConditions `json:"load"`
}

// TrialConditions has the results of a trial that limit the validity of its latencies.
type TrialConditions struct {
	// HostOverloaded reports whether the trial's host was too slow or too busy, which inflates the latencies.
	HostOverloaded bool `json:"host_overloaded"`
}

// Load reads and validates a file. Its errors include the path.
func (l *Latencies) Load(path string) error {
	content, err := inputfile.ReadText(path, inputfile.Settings)
	if err != nil {
		return err
	}
	err = json.Unmarshal(content, l)
	if err == nil {
		err = l.validate()
	}
	if err != nil {
		return fmt.Errorf("%s: %w; create the file with walbridge trial --output json", path, err)
	}
	return nil
}

func (l *Latencies) validate() error {
	isValid := func(milliseconds float64) bool { return milliseconds > 0 && milliseconds <= maxValidLatencyMS }
	for i, measurement := range l.Measurements {
		if measurement.Bytes <= 0 || !isValid(measurement.Append.P50) || !isValid(measurement.Read.P50) {
			return fmt.Errorf("latencies[%d]: object_bytes must be positive, and append_ms.p50 and read_ms.p50 must be above 0 "+
				"and at most %d", i, maxValidLatencyMS)
		}
	}
	switch {
	case l.Class != cost.Zonal && l.Class != cost.Regional:
		return fmt.Errorf("storage_class %q: must be zonal or regional", l.Class)
	case !l.Passed:
		return errors.New("passed: must be true, but the measurement failed or was interrupted")
	case len(l.objectSizes()) < 2:
		return errors.New("latencies: must have at least two object sizes")
	}
	return nil
}

// objectSizes returns the measured sizes in bytes, sorted and without duplicates.
func (l *Latencies) objectSizes() []int {
	var sizes []int
	for _, measurement := range l.Measurements {
		sizes = append(sizes, measurement.Bytes)
	}
	slices.Sort(sizes)
	return slices.Compact(sizes)
}

// medianLatencies has the median latencies for objects of one size.
type medianLatencies struct {
	writeMS float64
	readMS  float64
}

// slowestAt returns the highest medians that any bucket had for a measured size.
func (l *Latencies) slowestAt(bytes int) medianLatencies {
	var slowest medianLatencies
	for _, measurement := range l.Measurements {
		if measurement.Bytes == bytes {
			slowest.writeMS = max(slowest.writeMS, measurement.Append.P50)
			slowest.readMS = max(slowest.readMS, measurement.Read.P50)
		}
	}
	return slowest
}

// medians returns the median time to write, and to read, an object of any size. The latencies must be valid.
//
// It interpolates linearly between the two measured sizes around the given size. Above the largest measured size, it continues
// the line through the two largest sizes. Below the smallest measured size, it returns the latencies of that size.
func (l *Latencies) medians(bytes int) (write, read time.Duration) {
	sizes := l.objectSizes()
	upper := 1
	for upper < len(sizes)-1 && sizes[upper] < bytes {
		upper++
	}
	smallerSize := sizes[upper-1]
	largerSize := sizes[upper]

	// position is 0 at the smaller size, and 1 at the larger size.
	position := max(0, float64(bytes-smallerSize)/float64(largerSize-smallerSize))
	smaller := l.slowestAt(smallerSize)
	larger := l.slowestAt(largerSize)
	write = interpolate(smaller.writeMS, larger.writeMS, position)
	read = interpolate(smaller.readMS, larger.readMS, position)
	return write, read
}

// interpolate returns the latency at a position on the line from smallerMS, at 0, to largerMS, at 1. If the larger object was
// measured as faster, the line is flat instead of falling.
func interpolate(smallerMS, largerMS, position float64) time.Duration {
	increaseMS := max(0, largerMS-smallerMS)
	milliseconds := smallerMS + position*increaseMS
	return time.Duration(milliseconds * float64(time.Millisecond))
}
