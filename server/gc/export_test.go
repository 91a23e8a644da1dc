package gc

import (
	"testing"
	"time"
)

// ScaleDay shortens GC's long periods in proportion to a day of the given length, until the end of the test.
func ScaleDay(t *testing.T, day time.Duration) {
	for _, period := range []*time.Duration{&minWindowAge, &maxBackoff, &rewriteCost, &handoverTime} {
		original := *period
		t.Cleanup(func() { *period = original })
		*period = original / (24 * time.Hour / day)
	}
	original := archiveEvery
	t.Cleanup(func() { archiveEvery = original })
	archiveEvery = max(int(minWindowAge/Interval), 3)
}
