package catalog

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// Level is a depth in the directory tree <cluster>/<broker>/<incarnation>/<window>.
type Level int

// The levels, from the root down. Only windows contain data objects. The directories of merged windows, such as merged-1h, are
// at IncarnationLevel.
const (
	ClusterLevel Level = iota
	BrokerLevel
	IncarnationLevel
	WindowLevel
)

// Dir is a directory with its parsed path. Fields that belong to deeper levels are zero.
type Dir struct {
	Path        string
	Level       Level
	Cluster     string
	Broker      int32
	Incarnation uint32
	Period      frame.Period
	// Start is the start of the window.
	Start time.Time
}

// IsRelayed reports whether the directory has only the relay's objects.
func (d Dir) IsRelayed() bool {
	return d.Level >= IncarnationLevel && !d.IsMerged() && d.Incarnation == incarnation.Relay
}

// IsMerged reports whether the directory is a merged window, or has only merged windows.
func (d Dir) IsMerged() bool { return d.Period != frame.Minute }

// Window returns the window of a directory at WindowLevel.
func (d Dir) Window() frame.Window {
	return frame.Window{Broker: d.Broker, Incarnation: d.Incarnation, Period: d.Period, Start: d.Start}
}

// Merged returns the directory of the merged windows of one period, for the directory of a broker.
func (d Dir) Merged(period frame.Period) Dir {
	d.Path = frame.MergedDir(d.Cluster, d.Broker, period)
	d.Level = IncarnationLevel
	d.Period = period
	return d
}

// Root returns the directory of a broker, or of the whole cluster if broker is nil.
func Root(cluster string, broker *int32) Dir {
	if broker == nil {
		return Dir{Path: cluster, Cluster: cluster}
	}
	return Dir{Path: frame.Dir(cluster, *broker), Level: BrokerLevel, Cluster: cluster, Broker: *broker}
}

// Walk calls visit for dir and every data directory below it, depth first and in lexical order. It skips directories
// that are not part of the tree, such as claims and fence markers, and lists no objects.
//
// If visit returns fs.SkipDir, Walk does not descend into that directory. Any other error, and any listing error, stops
// the walk and is returned: GC and restore must never mistake a partial listing for a complete one. For the same reason, Walk
// fails with frame.ErrVersion if it finds merged windows of a period that it does not know.
func Walk(ctx context.Context, b backends.Bucket, dir Dir, visit func(Dir) error) error {
	err := visit(dir)
	if errors.Is(err, fs.SkipDir) {
		return nil
	}
	if err != nil {
		return err
	}
	if dir.Level == WindowLevel {
		return nil
	}
	names, err := b.Dirs(ctx, dir.Path)
	if err != nil {
		return err
	}
	for _, name := range names {
		child, ok := dir.child(name)
		if !ok && dir.Level == BrokerLevel && strings.HasPrefix(path.Base(name), frame.MergedPrefix) {
			return fmt.Errorf("%s has an unknown kind of window: %w", name, frame.ErrVersion)
		}
		if !ok {
			continue
		}
		if err := Walk(ctx, b, child, visit); err != nil {
			return err
		}
	}
	return nil
}

// child parses the path of a subdirectory. Like frame.ParseName, it accepts only canonical names.
func (d Dir) child(name string) (_ Dir, ok bool) {
	d.Path = name
	d.Level++
	switch d.Level {
	case BrokerLevel:
		n, err := strconv.ParseInt(path.Base(name), 10, 32)
		d.Broker = int32(n)
		return d, err == nil && name == frame.Dir(d.Cluster, d.Broker)
	case IncarnationLevel:
		for _, period := range frame.MergedPeriods {
			if name == frame.MergedDir(d.Cluster, d.Broker, period) {
				d.Period = period
				return d, true
			}
		}
		n, err := strconv.ParseUint(path.Base(name), 10, 32)
		d.Incarnation = uint32(n)
		return d, err == nil && name == frame.IncarnationDir(d.Cluster, d.Broker, d.Incarnation)
	default:
		_, window, err := frame.ParseWindow(name)
		d.Start = window.Start
		return d, err == nil
	}
}

// ParentDir returns the directory into which GC may have merged a window, or "" for a day.
func ParentDir(dir string) string {
	cluster, window, _ := frame.ParseWindow(dir) // The catalog contains only valid names.
	parent, hasParent := window.Parent()
	if !hasParent {
		return ""
	}
	return parent.Dir(cluster)
}
