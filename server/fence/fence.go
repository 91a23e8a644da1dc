// Package fence prevents two hosts from acknowledging RF=1 uploads for the same broker.
//
// Kafka assigns a higher broker epoch at every registration. A restore obtains an epoch from the KRaft controllers and
// fences all lower ones. Each side writes to a quorum of buckets first, then reads the other side's markers:
//
//	register  writes <epoch>, then checks that no restore has a higher epoch
//	restore   writes <epoch>-restore, then writes <e>-over for every registered epoch e below it
//	upload    writes its frame, then checks that <epoch>-over does not exist
//
// In a race, at least one side therefore observes the other (ADR 16). Markers are stored in <cluster>/<broker>/epochs/
// with 19-digit epochs, and are never deleted.
package fence

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/incarnation"
)

// Zones stores the markers. It is implemented by *quorum.Bucket.
type Zones interface {
	backends.Bucket
	Mark(ctx context.Context, name string, p []byte) error
	Marked(ctx context.Context, name string) (bool, error)
}

const (
	fencedSuffix  = "-over"
	restoreSuffix = "-restore"
	// concurrency limits parallel marker writes.
	concurrency = 16
)

// Broker gives access to the fence markers of one broker.
type Broker struct {
	Zones   Zones
	Cluster string
	ID      int32
}

func (b Broker) dir() string { return path.Join(frame.Dir(b.Cluster, b.ID), "epochs") }

func (b Broker) markerName(epoch int64, suffix string) string {
	return path.Join(b.dir(), fmt.Sprintf("%019d%s", epoch, suffix))
}

// markers lists the epochs of a broker's registrations and restores.
type markers struct{ registrations, restores []int64 }

func (b Broker) listMarkers(ctx context.Context) (markers, error) {
	return b.listMarkersIn(ctx, b.Zones)
}

func (b Broker) listMarkersIn(ctx context.Context, bucket backends.Bucket) (m markers, err error) {
	for object, err := range bucket.List(ctx, b.dir()) {
		if err != nil {
			return markers{}, fmt.Errorf("list fence markers of broker %d: %w", b.ID, err)
		}
		name := path.Base(object.Name)
		digits, restore := strings.CutSuffix(name, restoreSuffix)
		epoch, err := strconv.ParseInt(digits, 10, 64)
		switch {
		case err != nil: // A marker with fencedSuffix, or a foreign object.
		case restore:
			m.restores = append(m.restores, epoch)
		default:
			m.registrations = append(m.registrations, epoch)
		}
	}
	return m, nil
}

// lastRestore returns the epoch of the last restore, 0 if there was none.
func (m markers) lastRestore() int64 { return slices.Max(append(m.restores, 0)) }

// Fence fences all broker epochs below epoch. When it returns nil, every upload acknowledged to them is durable and no
// later upload will be acknowledged. After an error, retry with the same or a higher epoch.
func (b Broker) Fence(ctx context.Context, epoch int64, owner incarnation.Owner) error {
	content, err := json.Marshal(owner)
	if err != nil {
		return err
	}
	if err := b.Zones.Mark(ctx, b.markerName(epoch, restoreSuffix), content); err != nil {
		return err
	}
	m, err := b.listMarkers(ctx)
	if err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(concurrency)
	for _, registered := range m.registrations {
		if registered < epoch {
			group.Go(func() error { return b.Zones.Mark(ctx, b.markerName(registered, fencedSuffix), content) })
		}
	}
	return group.Wait()
}

// ErrFenced is wrapped by every *Error.
var ErrFenced = errors.New("the broker was restored on another host")

// Error reports that a broker epoch was fenced by a restore.
type Error struct {
	Broker int32
	// Epoch is the fenced epoch. RestoredBy is zero if the marker is unreadable.
	Epoch      int64
	RestoredBy incarnation.Owner
}

func (e *Error) Error() string {
	return fmt.Sprintf("broker %d was restored on host %q at %s; broker epoch %d is fenced", e.Broker,
		e.RestoredBy.Host, e.RestoredBy.Started, e.Epoch)
}

func (e *Error) Unwrap() error { return ErrFenced }

func (b Broker) fencedError(ctx context.Context, epoch int64, marker string) error {
	return &Error{Broker: b.ID, Epoch: epoch, RestoredBy: b.readOwner(ctx, b.Zones, marker)}
}

// readOwner returns the process that wrote a marker. The result is informational, so errors are ignored.
func (b Broker) readOwner(ctx context.Context, bucket backends.Bucket, marker string) (owner incarnation.Owner) {
	for object, err := range bucket.List(ctx, b.dir()) {
		if err != nil || object.Name != marker {
			continue
		}
		content := make([]byte, object.Size)
		if bucket.ReadAt(ctx, marker, content, 0) == nil {
			_ = json.Unmarshal(content, &owner)
		}
	}
	return owner
}

// LastRestore returns the process that last restored the broker according to one bucket, or the zero value if none did.
func (b Broker) LastRestore(ctx context.Context, zone backends.Bucket) (incarnation.Owner, error) {
	m, err := b.listMarkersIn(ctx, zone)
	if err != nil || m.lastRestore() == 0 {
		return incarnation.Owner{}, err
	}
	return b.readOwner(ctx, zone, b.markerName(m.lastRestore(), restoreSuffix)), nil
}
