package main

import (
	"context"
	"log/slog"
	"os"
	"sync/atomic"

	"github.com/walbridge/walbridge/server/config"
)

// newLogger logs to standard error; the level can be changed later.
func newLogger(c config.Log) (_ *slog.Logger, l *slog.LevelVar) {
	l = new(slog.LevelVar)
	l.Set(level(c))
	opts := &slog.HandlerOptions{Level: l}
	if c.Format == "json" {
		return slog.New(slog.NewJSONHandler(os.Stderr, opts)), l
	}
	return slog.New(slog.NewTextHandler(os.Stderr, opts)), l
}

func level(c config.Log) (l slog.Level) {
	_ = l.UnmarshalText([]byte(c.Level)) // The configuration was checked.
	return l
}

// silenced logs nothing while off is true.
type silenced struct {
	slog.Handler
	off *atomic.Bool
}

func (s silenced) Enabled(ctx context.Context, l slog.Level) bool {
	return !s.off.Load() && s.Handler.Enabled(ctx, l)
}

func (s silenced) WithAttrs(attrs []slog.Attr) slog.Handler {
	return silenced{s.Handler.WithAttrs(attrs), s.off}
}

func (s silenced) WithGroup(name string) slog.Handler {
	return silenced{s.Handler.WithGroup(name), s.off}
}
