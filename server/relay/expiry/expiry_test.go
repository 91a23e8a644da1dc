package expiry

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/server/format/frame"
)

// The daemon has started at 12:00, and it is 12:35. Objects stay open for three minutes.
func TestWhenARelayedWindowExpires(t *testing.T) {
	at := func(clock string) time.Time {
		parsed, err := time.Parse("2006-01-02 15:04", "2027-01-01 "+clock)
		require.NoError(t, err)
		return parsed
	}
	for start, want := range map[string]bool{
		"12:30": true,
		"12:31": false,
		"12:35": false,
		"15:00": true, // An earlier daemon's clock was ahead.
	} {
		require.Equal(t, want, hasExpired(frame.Window{Start: at(start)}, at("12:35"), at("12:00"), 3*time.Minute), start)
	}
}
