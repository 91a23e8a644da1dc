package combine

import (
	"cmp"
	"log/slog"
	"time"

	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/write/appender"
)

// Options configures a Combiner. The zero value of a field is its default.
type Options struct {
	// Identity is written into every frame. Required.
	Identity frame.Identity
	// Appender configures the appender of each writer. After an append has timed out, the writers write less at a time; see
	// writeLimit. Required.
	Appender appender.Options

	// Writers is how many frames of each [Urgency] are written in parallel. Default 4.
	Writers int
	// Interval is the minimum time between the beginnings of two writes of Awaited uploads, unless a frame is full.
	// Default 0: queued uploads are written as soon as a writer is free.
	Interval time.Duration
	// BackgroundInterval is the same for Background uploads. By default they are not accepted.
	BackgroundInterval time.Duration
	// MaxFrameBytes is the maximum size of a frame. Only a single larger upload exceeds it. Default 4 MiB, and never more
	// than the bucket accepts in one append.
	MaxFrameBytes int64
	// MaxCopyBytes is the maximum total size of an upload's sections. Default 64 MiB.
	MaxCopyBytes int64
	// MaxQueued is the maximum number of uploads in each queue. Further uploads fail with ErrFull. The
	// Combiner does not limit their total size, so the caller must. Default 4096.
	MaxQueued int
	// FrameTimeout limits all attempts to write a frame, even if its uploads have more time. Default 30 seconds.
	FrameTimeout time.Duration
}

func (o Options) withDefaults() Options {
	o.Writers = cmp.Or(o.Writers, 4)
	o.MaxFrameBytes = min(cmp.Or(o.MaxFrameBytes, 4<<20), o.Appender.Caps.MaxAppend)
	o.MaxCopyBytes = cmp.Or(o.MaxCopyBytes, 64<<20)
	o.MaxQueued = cmp.Or(o.MaxQueued, 4096)
	o.FrameTimeout = cmp.Or(o.FrameTimeout, 30*time.Second)
	o.Appender.Logger = cmp.Or(o.Appender.Logger, slog.New(slog.DiscardHandler))
	return o
}
