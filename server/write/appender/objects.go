package appender

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"

	"github.com/oklog/ulid/v2"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// Object is an open, empty object that only its owner appends to.
type Object struct {
	ID     frame.ObjectID
	Writer backends.Writer
}

// Source supplies open objects. It is implemented by a *pool.LoadingQueue[Object] that uses an [Opener].
type Source interface {
	// Get returns an object, which the caller must close. It does not block after ctx is done.
	Get(ctx context.Context) (Object, error)
	// DiscardReady replaces the objects that are already open.
	DiscardReady()
}

// Opener opens objects for a pool, and discards unused ones.
type Opener struct {
	Bucket   backends.Bucket
	Identity frame.Identity
	// Create, if set, replaces Bucket.Create.
	Create func(ctx context.Context, name string) (backends.Writer, error)
	// Clock timestamps object names. Default: the wall clock.
	Clock incarnation.Clock
	// Logger receives the errors of Discard.
	Logger *slog.Logger
}

// Open opens an object under a new name. It is the pool's Load callback.
func (o *Opener) Open(ctx context.Context) (Object, error) {
	// Avoid ulid.Make: its monotonic entropy is predictable and could collide between cloned daemons.
	unique, err := ulid.New(ulid.Timestamp(o.Clock.Now()), rand.Reader)
	if err != nil {
		return Object{}, fmt.Errorf("generate object name: %w", err)
	}
	id := frame.ObjectID{Broker: o.Identity.BrokerID, Incarnation: o.Identity.Incarnation, ULID: unique}
	create := o.Create
	if create == nil {
		create = o.Bucket.Create
	}
	w, err := create(ctx, id.Name(o.Identity.ClusterID))
	if err != nil {
		return Object{}, fmt.Errorf("open object %s: %w", unique, err)
	}
	return Object{ID: id, Writer: w}, nil
}

// Discard closes and deletes an unused object. It is the pool's Discard callback. If the delete fails, GC removes the
// object later.
func (o *Opener) Discard(ctx context.Context, object Object) {
	name := object.ID.Name(o.Identity.ClusterID)
	if err := object.Writer.Close(ctx); err != nil {
		o.Logger.Debug("cannot close unused object", "op", "close", "object", name, "err", err)
	}
	if _, err := o.Bucket.Delete(ctx, []string{name}); err != nil {
		o.Logger.Debug("cannot delete unused object", "op", "delete", "object", name, "err", err)
	}
}
