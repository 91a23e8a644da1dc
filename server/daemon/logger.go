package daemon

import (
	"log/slog"
	"os"

	"github.com/walbridge/walbridge/server/config"
)

// newLogger logs to standard error; the level can be changed later.
func newLogger(c config.Log) (_ *slog.Logger, l *slog.LevelVar) {
	l = new(slog.LevelVar)
	l.Set(parseLevel(c))
	opts := &slog.HandlerOptions{Level: l}
	if c.Format == "json" {
		return slog.New(slog.NewJSONHandler(os.Stderr, opts)), l
	}
	return slog.New(slog.NewTextHandler(os.Stderr, opts)), l
}

func parseLevel(c config.Log) (l slog.Level) {
	_ = l.UnmarshalText([]byte(c.Level)) // validated by config.Load
	return l
}
