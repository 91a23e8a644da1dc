package gc

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/format/frame"
)

// facts describes a window for the picker's tests. All times are those of one day, or of later days as in "+2d 00:00".
type facts struct {
	start  string
	period frame.Period
	// inspected is the time of the last inspection.
	inspected string
	// pinnedMiB and expiredMiB are what that inspection has found. The window is in the archive unless isZonal is set.
	pinnedMiB, expiredMiB int64
	isZonal               bool
	// isReleased is set if the pins have since released the watched section.
	isReleased bool
	// failures counts the failed jobs, of which the last one was at the time failed.
	failures  int
	failed    string
	isCorrupt bool
}

// situation is the picker's input apart from the windows. The daemon has an archive and a retention of an hour, and objects stay open
// for three minutes.
type situation struct {
	now                     string
	hasNoPins, hasNoArchive bool
}

func TestPick(t *testing.T) {
	const large = 100
	for name, tc := range map[string]struct {
		situation
		windows []facts
		want    string
	}{
		"an open window is left alone": {
			situation{now: "12:03"}, []facts{{start: "12:00"}}, ""},
		"a window that has closed gets a summary": {
			situation{now: "12:04"}, []facts{{start: "12:00"}}, "summarize 12:00"},
		"a young window is not summarized again at once": {
			situation{now: "12:15"}, []facts{{start: "12:00", inspected: "12:04"}}, ""},
		"but when it is five times as old, because of repair": {
			situation{now: "12:16"}, []facts{{start: "12:00", inspected: "12:04"}}, "summarize 12:00"},
		"a young window is not deleted, whatever the pins are": {
			situation{now: "13:03"}, []facts{{start: "12:00", inspected: "12:16", isReleased: true}}, ""},
		"a window that has become old is checked": {
			situation{now: "13:04"}, []facts{{start: "12:00", inspected: "12:16", isZonal: true}}, "check 12:00"},
		"and then archived": {
			situation{now: "13:05"}, []facts{{start: "12:00", inspected: "13:04", isZonal: true}}, "rewrite 12:00"},
		"archiving needs no pins": {
			situation{now: "13:05", hasNoPins: true}, []facts{{start: "12:00", inspected: "13:04", isZonal: true}}, "rewrite 12:00"},

		"a pinned window waits": {
			situation{now: "19:58"}, []facts{{start: "12:00", inspected: "16:00", pinnedMiB: large}}, ""},
		"until its age has doubled": {
			situation{now: "19:59"}, []facts{{start: "12:00", inspected: "16:00", pinnedMiB: large}}, "check 12:00"},
		"or the pins release its watched section": {
			situation{now: "16:01"}, []facts{{start: "12:00", inspected: "16:00", pinnedMiB: large, isReleased: true}}, "check 12:00"},
		"without pins, nothing is released": {
			situation{now: "16:01", hasNoPins: true}, []facts{{start: "12:00", inspected: "16:00", pinnedMiB: large, isReleased: true}}, ""},

		"a rewrite does not pay yet": {
			situation{now: "16:59"}, []facts{{start: "12:00", inspected: "16:00", pinnedMiB: large, expiredMiB: 24 * large}}, ""},
		"it pays once the expired bytes have cost as much as a day of the pinned ones": {
			situation{now: "17:00"}, []facts{{start: "12:00", inspected: "16:00", pinnedMiB: large, expiredMiB: 24 * large}}, "rewrite 12:00"},
		"without pins, a rewrite would drop nothing": {
			situation{now: "17:00", hasNoPins: true}, []facts{{start: "12:00", inspected: "16:00", pinnedMiB: large, expiredMiB: 24 * large}}, ""},

		"small minutes wait until their hour has ended an hour ago": {
			situation{now: "13:59"}, []facts{{start: "12:00", inspected: "13:30", pinnedMiB: 1}}, ""},
		"then they merge together, but a minute of 32 MiB stays": {
			situation{now: "14:00"}, []facts{
				{start: "12:00", inspected: "13:30", pinnedMiB: 1},
				{start: "12:01", inspected: "13:30", pinnedMiB: 32},
				{start: "12:02", inspected: "13:30", pinnedMiB: 31},
				{start: "11:00", inspected: "13:30", pinnedMiB: 1},
			}, "merge 11:00; merge 12:00 12:02"},
		"a window that has become small waits for the next full hour": {
			situation{now: "16:59"}, []facts{{start: "12:00", inspected: "16:01", pinnedMiB: 1}}, ""},
		"small hours wait until their day has ended a day ago": {
			situation{now: "+1d 23:59"}, []facts{{start: "12:00", period: frame.Hour, inspected: "+1d 20:00", pinnedMiB: 1}}, ""},
		"then they merge": {
			situation{now: "+2d 00:00"}, []facts{{start: "12:00", period: frame.Hour, inspected: "+1d 20:00", pinnedMiB: 1}}, "merge 12:00"},
		"days do not merge": {
			situation{now: "+90d 00:00"}, []facts{{start: "00:00", period: frame.Day, inspected: "+80d 00:00", pinnedMiB: 1}}, ""},
		"merging needs pins": {
			situation{now: "14:00", hasNoPins: true}, []facts{{start: "12:00", inspected: "13:30", pinnedMiB: 1}}, ""},
		"merging needs an archive": {
			situation{now: "14:00", hasNoArchive: true}, []facts{{start: "12:00", inspected: "13:30", pinnedMiB: 1}}, ""},
		"after corruption, each window merges alone": {
			situation{now: "14:01"}, []facts{
				{start: "12:00", inspected: "13:30", pinnedMiB: 1, failures: 1, failed: "14:00", isCorrupt: true},
				{start: "12:01", inspected: "13:30", pinnedMiB: 1, failures: 1, failed: "14:00", isCorrupt: true},
			}, "merge 12:00; merge 12:01"},

		"the wait after a failure doubles": {
			situation{now: "16:04"}, []facts{
				{start: "12:00", failures: 3, failed: "16:00"},
				{start: "12:01", failures: 4, failed: "16:00"},
			}, "check 12:00"},
		"a window that has failed goes last": {
			situation{now: "16:04"}, []facts{{start: "12:00", failures: 1, failed: "16:00"}, {start: "12:01"}}, "check 12:01; check 12:00"},
		"the longest wait is an hour": {
			situation{now: "17:00"}, []facts{{start: "12:00", failures: 1000, failed: "16:00"}}, "check 12:00"},

		"summaries and archiving take the newest window first, and checks the oldest": {
			situation{now: "16:10"}, []facts{
				{start: "12:00"},
				{start: "12:01"},
				{start: "13:00", inspected: "16:09", isZonal: true},
				{start: "13:01", inspected: "16:09", isZonal: true},
				{start: "16:00"},
				{start: "16:01"},
			}, "summarize 16:01; summarize 16:00; check 12:00; check 12:01; rewrite 13:01; rewrite 13:00"},
	} {
		t.Run(name, func(t *testing.T) {
			p := tc.picker(t)
			var windows []*windowFacts
			for _, f := range tc.windows {
				windows = append(windows, f.window(p.policy))
			}
			require.Equal(t, tc.want, formatJobs(t, p.pick(windows)))
		})
	}
}

// timeOf parses a time of the picker's tests. The empty string is the zero time.
func timeOf(text string) time.Time {
	var days int
	var clock string
	if _, err := fmt.Sscanf(text, "+%dd %s", &days, &clock); err == nil {
		return at(clock).AddDate(0, 0, days)
	}
	if text == "" {
		return time.Time{}
	}
	return at(text)
}

// firstRequired is the first offset that the pins of the picker's tests retain.
const firstRequired = 10

func (s situation) picker(t *testing.T) picker {
	opts := Options{Retention: time.Hour, MaxOpenTime: 3 * time.Minute, Archive: &backends.Zone{}}
	if s.hasNoArchive {
		opts.Archive = nil
	}
	p := picker{policy: newPolicy(opts, 24*time.Hour), now: timeOf(s.now)}
	if s.hasNoPins {
		return p
	}
	fx := &fixture{Fixture: catalogtest.New(t)}
	fx.putOtherPins(catalog.MarshalChecksummed(pinsFrom(0, firstRequired)), 0, 1, 2)
	var err error
	p.pins, err = catalog.ReadPinHistory(t.Context(), fx.Quorum(), cluster, time.Hour)
	require.NoError(t, err)
	return p
}

func (f facts) window(p policy) *windowFacts {
	id := frame.Window{Period: f.period, Start: timeOf(f.start)}
	w := p.zonalWindow(id, owner{}, id.End())
	watched := &framev1.Entry{TopicId: catalogtest.TopicID[:], Restorable: true, LastOffset: firstRequired}
	if f.isReleased {
		watched.LastOffset--
	}
	if f.inspected != "" {
		w.content = content{
			readAt: timeOf(f.inspected), watched: endOf(watched), needsArchiving: f.isZonal,
			pinnedBytes: f.pinnedMiB << 20, expiredBytes: f.expiredMiB << 20, archivedBytes: (f.pinnedMiB + f.expiredMiB) << 20,
		}
	}
	if f.failures > 0 {
		w.failure = &failure{count: f.failures, at: timeOf(f.failed)}
	}
	if f.isCorrupt {
		w.failure.corruption = backends.ErrChecksum
	}
	return w
}

func formatJobs(t *testing.T, jobs []job) string {
	var lines []string
	for _, j := range jobs {
		require.NotEmpty(t, j.reason)
		line := map[kind]string{summarize: "summarize", check: "check", rewrite: "rewrite", merge: "merge"}[j.kind]
		for _, w := range j.windows {
			line += " " + w.Start.Format("15:04")
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "; ")
}
