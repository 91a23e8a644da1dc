// Package fence keeps two hosts from acknowledging copies of single replicas for the same broker.
//
// Kafka gives every start of a broker an epoch, higher than all before it. A restore ends all starts with epochs below one that
// it gets from the controllers. Both sides write first, and look at what the other has written afterwards:
//
//	start    marks its epoch in a quorum of zones; then looks for restores, which must all be of lower epochs
//	restore  marks its epoch in a quorum of zones; then looks for starts, and marks those below its epoch as over
//	copy     is durable in a quorum of zones; then its start must not be marked as over
//
// So if both are at it at the same time, at least one of them sees the other. ADR 16 goes through the schedules.
//
// The marks are the objects below <cluster>/<broker>/epochs/: <epoch>, <epoch>-over and <epoch>-restore, with 19 digits. They are
// never deleted.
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

// Zones are the stores; a *quorum.Bucket.
type Zones interface {
	backends.Bucket
	Mark(ctx context.Context, name string, p []byte) error
	Marked(ctx context.Context, name string) (bool, error)
}

const (
	over     = "-over"
	restored = "-restore"
	// parallel is how many starts are ended at once.
	parallel = 16
)

// Broker is a broker whose single replicas are stored.
type Broker struct {
	Zones   Zones
	Cluster string
	ID      int32
}

func (b Broker) dir() string { return path.Join(frame.Dir(b.Cluster, b.ID), "epochs") }

func (b Broker) name(epoch int64, suffix string) string {
	return path.Join(b.dir(), fmt.Sprintf("%019d%s", epoch, suffix))
}

// marks are those of a broker: the epochs of its starts, and of the restores.
type marks struct{ starts, restores []int64 }

func (b Broker) marks(ctx context.Context) (marks, error) { return b.marksIn(ctx, b.Zones) }

func (b Broker) marksIn(ctx context.Context, in backends.Bucket) (m marks, err error) {
	for object, err := range in.List(ctx, b.dir()) {
		if err != nil {
			return marks{}, fmt.Errorf("list fence markers of broker %d: %w", b.ID, err)
		}
		name := path.Base(object.Name)
		of, restore := strings.CutSuffix(name, restored)
		epoch, err := strconv.ParseInt(of, 10, 64)
		switch {
		case err != nil: // It is over, or not ours.
		case restore:
			m.restores = append(m.restores, epoch)
		default:
			m.starts = append(m.starts, epoch)
		}
	}
	return m, nil
}

// last returns the epoch of the last restore, 0 if there was none.
func (m marks) last() int64 { return slices.Max(append(m.restores, 0)) }

// Fence ends every start of the broker with an epoch below this one. What was acknowledged to them is durable when Raise
// returns, and nothing more is. After an error, raise it again, with an epoch that is no lower.
func (b Broker) Fence(ctx context.Context, epoch int64, by incarnation.Owner) error {
	who, err := json.Marshal(by)
	if err != nil {
		return err
	}
	if err := b.Zones.Mark(ctx, b.name(epoch, restored), who); err != nil {
		return err
	}
	m, err := b.marks(ctx)
	if err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallel)
	for _, start := range m.starts {
		if start < epoch {
			group.Go(func() error { return b.Zones.Mark(ctx, b.name(start, over), who) })
		}
	}
	return group.Wait()
}

// ErrFenced is wrapped by every *Error.
var ErrFenced = errors.New("the broker was restored on another host")

// Error says that a start of the broker is over, because its logs were restored.
type Error struct {
	Broker int32
	// Epoch is the start's, and By who restored the logs, as far as that is known.
	Epoch      int64
	RestoredBy incarnation.Owner
}

func (e *Error) Error() string {
	return fmt.Sprintf("broker %d was restored on host %q at %s; broker epoch %d is fenced", e.Broker,
		e.RestoredBy.Host, e.RestoredBy.Started, e.Epoch)
}

func (e *Error) Unwrap() error { return ErrFenced }

// over returns an *Error for a start, which a restore has marked.
func (b Broker) over(ctx context.Context, epoch int64, mark string) error {
	return &Error{Broker: b.ID, Epoch: epoch, RestoredBy: b.who(ctx, b.Zones, mark)}
}

// who returns what a mark says of the restore that made it. It is only shown.
func (b Broker) who(ctx context.Context, in backends.Bucket, mark string) (by incarnation.Owner) {
	for object, err := range in.List(ctx, b.dir()) {
		if err != nil || object.Name != mark {
			continue
		}
		content := make([]byte, object.Size)
		if in.ReadAt(ctx, mark, content, 0) == nil {
			_ = json.Unmarshal(content, &by)
		}
	}
	return by
}

// LastRestore returns who restored the broker last, as far as a single zone knows. The zero value is nobody.
func (b Broker) LastRestore(ctx context.Context, zone backends.Bucket) (incarnation.Owner, error) {
	m, err := b.marksIn(ctx, zone)
	if err != nil || m.last() == 0 {
		return incarnation.Owner{}, err
	}
	return b.who(ctx, zone, b.name(m.last(), restored)), nil
}
