// Package fence stops a partition's former leader from acknowledging RF=1 uploads (ADR 31). Each side writes to a
// quorum of buckets first and then reads what the other side writes, so in a race at least one observes the other:
//
//	new leader  writes a claim, posts a notice to every earlier claimant, then reads their frames
//	restore     writes a restore marker, posts a notice to the old broker, then reads its frames
//	upload      writes its frame, then checks for a new notice, and rereads claims and restore markers if there is one
//
// Notices are numbered and have no content, so that an upload needs only one read, and concurrent posters need no
// consensus. No marker is ever modified or deleted.
package fence

import (
	"context"
	"encoding/json"
	"fmt"
	"path"
	"strconv"
	"strings"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/wal"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// Zones stores the markers. It is implemented by *quorum.Bucket.
type Zones interface {
	backends.Bucket
	Mark(ctx context.Context, name string, p []byte) error
	Marked(ctx context.Context, name string) (bool, error)
}

// Broker gives access to the fence markers of one broker, which are named <cluster>/<broker>/epochs/<number>-<kind>.
type Broker struct {
	Zones   Zones
	Cluster string
	ID      int32
}

// The kinds of a broker's markers. The number of a restore marker is a broker epoch.
const restoreKind, noticeKind = "restore", "notice"

func (b Broker) dir() string { return path.Join(frame.Dir(b.Cluster, b.ID), "epochs") }

func (b Broker) markerName(number int64, kind string) string {
	return path.Join(b.dir(), fmt.Sprintf("%019d-%s", number, kind))
}

// last returns the highest number of the markers of one kind, or 0.
func (b Broker) last(ctx context.Context, bucket backends.Bucket, kind string) (last int64, err error) {
	for object, err := range bucket.List(ctx, b.dir()) {
		if err != nil {
			return 0, fmt.Errorf("list fence markers of broker %d: %w", b.ID, err)
		}
		digits, found, _ := strings.Cut(path.Base(object.Name), "-")
		if number, err := strconv.ParseInt(digits, 10, 64); err == nil && found == kind {
			last = max(last, number)
		}
	}
	return last, nil
}

// nextNotice returns a notice number, at least atLeast, such that all earlier notices are in a quorum. The last one may
// be in fewer buckets, so it is completed.
func (b Broker) nextNotice(ctx context.Context, atLeast int64) (int64, error) {
	last, err := b.last(ctx, b.Zones, noticeKind)
	if last = max(last, atLeast-1); err == nil && last > 0 {
		err = b.markNotice(ctx, last)
	}
	return last + 1, err
}

func (b Broker) markNotice(ctx context.Context, number int64) error {
	return b.Zones.Mark(ctx, b.markerName(number, noticeKind), []byte("notice\n"))
}

// notify makes the broker's daemon read the markers written so far before it acknowledges another upload. The daemon
// either has not passed the notice yet, or passed it after this call began and rereads the markers for that reason.
func (b Broker) notify(ctx context.Context) error {
	next, err := b.nextNotice(ctx, 1)
	if err != nil {
		return err
	}
	return b.markNotice(ctx, next)
}

func mark(ctx context.Context, zones Zones, name string, owner incarnation.Owner) error {
	content, err := json.Marshal(owner)
	if err != nil {
		return err
	}
	return zones.Mark(ctx, name, content)
}

// Fence fences all broker epochs below epoch. When it returns nil, every upload acknowledged to them is durable and no
// later upload will be acknowledged. After an error, retry with the same or a higher epoch.
func (b Broker) Fence(ctx context.Context, epoch int64, owner incarnation.Owner) error {
	if err := mark(ctx, b.Zones, b.markerName(epoch, restoreKind), owner); err != nil {
		return err
	}
	return b.notify(ctx)
}

// Error reports that a broker epoch was fenced by a restore, or by the claim of another host with this broker ID.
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

func (e *Error) Unwrap() error { return wal.ErrFenced }

func (b Broker) fencedError(ctx context.Context, epoch int64, marker string) error {
	return &Error{Broker: b.ID, Epoch: epoch, RestoredBy: readOwner(ctx, b.Zones, marker)}
}

// readOwner returns the process that wrote a marker. The result is informational, so errors are ignored.
func readOwner(ctx context.Context, bucket backends.Bucket, marker string) (owner incarnation.Owner) {
	for object, err := range bucket.List(ctx, path.Dir(marker)) {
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
	epoch, err := b.last(ctx, zone, restoreKind)
	if err != nil || epoch == 0 {
		return incarnation.Owner{}, err
	}
	return readOwner(ctx, zone, b.markerName(epoch, restoreKind)), nil
}
