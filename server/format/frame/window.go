package frame

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"
	"time"
)

// Period is the length of a window.
type Period uint8

// A daemon writes its objects into minutes. GC merges small minutes into hours, and small hours into days.
const (
	Minute Period = iota
	Hour
	Day
)

// MergedPeriods lists the periods of merged windows, in the order in which data moves through them.
var MergedPeriods = []Period{Hour, Day}

// Duration returns the length of the period.
func (p Period) Duration() time.Duration {
	return [...]time.Duration{time.Minute, time.Hour, 24 * time.Hour}[p]
}

// String returns "1m", "1h" or "1d".
func (p Period) String() string { return [...]string{"1m", "1h", "1d"}[p] }

// MergedPrefix starts the name of each directory that has a broker's merged windows. The period follows it.
const MergedPrefix = "merged-"

// windowLayout is the time layout that names the directory of a window. Windows allow incremental listing on backends whose
// listings are unordered.
const windowLayout = "20060102T1504"

// Window identifies a directory of objects. A minute has the objects that one incarnation of a daemon opened in that minute. An hour
// or a day is a merged window: it has the records of a broker's smaller windows of that time, from all incarnations.
//
// The windows that this package returns can be compared with ==.
type Window struct {
	Broker int32
	// Incarnation is 0 for the relay's windows, and for merged windows.
	Incarnation uint32
	Period      Period
	// Start is a multiple of the period, in UTC.
	Start time.Time
}

// End returns the first time after the window.
func (w Window) End() time.Time { return w.Start.Add(w.Period.Duration()) }

// IsMerged reports whether the window is an hour or a day.
func (w Window) IsMerged() bool { return w.Period != Minute }

// Parent returns the window into which GC may merge this one. A day has no parent.
func (w Window) Parent() (parent Window, hasParent bool) {
	if w.Period == Day {
		return Window{}, false
	}
	period := w.Period + 1
	return Window{Broker: w.Broker, Period: period, Start: w.Start.Truncate(period.Duration())}, true
}

// Compare orders windows by broker and start. It puts a window before the smaller ones that have the same start.
func (w Window) Compare(o Window) int {
	return cmp.Or(
		cmp.Compare(w.Broker, o.Broker),
		w.Start.Compare(o.Start),
		cmp.Compare(o.Period, w.Period),
		cmp.Compare(w.Incarnation, o.Incarnation),
	)
}

// Dir returns the window's directory: <cluster>/<broker>/<incarnation>/<start>, or <cluster>/<broker>/merged-<period>/<start>.
func (w Window) Dir(cluster string) string {
	if w.IsMerged() {
		return MergedDir(cluster, w.Broker, w.Period) + "/" + w.Start.Format(windowLayout)
	}
	return WindowDir(cluster, w.Broker, w.Incarnation, w.Start)
}

// MergedDir returns the directory of a broker's merged windows of one period.
func MergedDir(cluster string, broker int32, period Period) string {
	return Dir(cluster, broker) + "/" + MergedPrefix + period.String()
}

// WindowDir returns the directory of the objects that were opened in the minute of t.
func WindowDir(cluster string, broker int32, incarnation uint32, t time.Time) string {
	return IncarnationDir(cluster, broker, incarnation) + "/" + t.UTC().Format(windowLayout)
}

// ParseWindow is the inverse of [Window.Dir]. It accepts only canonical names.
func ParseWindow(dir string) (cluster string, w Window, err error) {
	parts := strings.Split(dir, "/")
	if len(parts) != 4 {
		return "", Window{}, errors.New("want <cluster>/<broker>/<incarnation>/<yyyymmddThhmm>")
	}
	cluster = parts[0]
	if err := CheckCluster(cluster); err != nil {
		return "", Window{}, err
	}
	broker, err := strconv.ParseInt(parts[1], 10, 32)
	if err != nil {
		return "", Window{}, fmt.Errorf("broker: %w", err)
	}
	w.Broker = int32(broker)
	w.Incarnation, w.Period, err = parseIncarnationOrPeriod(parts[2])
	if err != nil {
		return "", Window{}, err
	}
	start, err := time.Parse(windowLayout, parts[3])
	if err != nil {
		return "", Window{}, err
	}
	w.Start = start.Truncate(w.Period.Duration())
	if canonical := w.Dir(cluster); canonical != dir {
		return "", Window{}, fmt.Errorf("want the directory %q", canonical)
	}
	return cluster, w, nil
}

// parseIncarnationOrPeriod parses the name of a directory that has windows.
func parseIncarnationOrPeriod(name string) (uint32, Period, error) {
	for _, period := range MergedPeriods {
		if name == MergedPrefix+period.String() {
			return 0, period, nil
		}
	}
	incarnation, err := strconv.ParseUint(name, 10, 32)
	if err != nil {
		return 0, Minute, fmt.Errorf("incarnation: %w", err)
	}
	return uint32(incarnation), Minute, nil
}

// SummaryPrefix starts the name of a window's summary object. A hash of the window's listing follows it.
const SummaryPrefix = "summary-"

// IsSummary reports whether an object in a window's directory is a summary.
func IsSummary(name string) bool { return strings.HasPrefix(path.Base(name), SummaryPrefix) }

// IsWindowObject reports whether an object in a window's directory is a data object or a summary.
func IsWindowObject(name string) bool {
	_, _, err := ParseName(name)
	return err == nil || IsSummary(name)
}
