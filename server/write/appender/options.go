package appender

import (
	"cmp"
	"log/slog"
	"time"

	"github.com/walbridge/walbridge/backends"
)

// Options configures an Appender. The zero value of a field is its default.
type Options struct {
	// Objects supplies open objects. Required.
	Objects Source
	// Caps are the capabilities of the objects' bucket. Required.
	Caps backends.Caps
	// Rotation controls when an object gets no more frames.
	Rotation Rotation

	// AttemptTimeout limits one append, so that there is time for another attempt. Default 3 seconds; less if the caller has
	// less time.
	AttemptTimeout time.Duration
	// SlowAppend is the duration from which an append counts as slow. A slow append that fails has timed out, and is not
	// retried; see [IsTimeout]. It should be well below the bucket's timeout. Default 0: no append is slow.
	SlowAppend time.Duration

	// Logger receives background errors. Default: none.
	Logger *slog.Logger
	// Metrics may be shared by several Appenders. Default: unregistered metrics.
	Metrics *Metrics
}

// Rotation holds the limits at which an object gets no more frames. The zero value of a field selects its default.
type Rotation struct {
	// Appends is the maximum number of frames per object. Default 1; at most what the bucket supports.
	Appends int
	// Bytes is the length at which an object gets no more frames. Default 64 MiB.
	Bytes int64
	// Age is how long an object stays open after it has left the pool. Default 1 minute.
	Age time.Duration
}

// isDue reports whether the object must get no more frames.
func (r Rotation) isDue(object *openObject, now time.Time) bool {
	return object.appends >= r.Appends || object.length >= r.Bytes || !now.Before(object.expiresAt)
}

func (o Options) withDefaults() Options {
	o.Rotation.Appends = min(cmp.Or(o.Rotation.Appends, 1), o.Caps.Appends)
	o.Rotation.Bytes = cmp.Or(o.Rotation.Bytes, 64<<20)
	o.Rotation.Age = cmp.Or(o.Rotation.Age, time.Minute)
	o.AttemptTimeout = cmp.Or(o.AttemptTimeout, 3*time.Second)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	o.Metrics = cmp.Or(o.Metrics, NewMetrics(nil))
	return o
}
