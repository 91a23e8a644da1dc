package daemon

import (
	"log/slog"
	"os"

	"github.com/walbridge/walbridge/server/config"
)

// newLogger returns a logger that writes to standard error, and the variable through which a reload changes its level.
func newLogger(c config.Log) (*slog.Logger, *slog.LevelVar) {
	level := new(slog.LevelVar)
	level.Set(parseLevel(c))
	opts := &slog.HandlerOptions{Level: level}
	if c.Format == "json" {
		return slog.New(slog.NewJSONHandler(os.Stderr, opts)), level
	}
	return slog.New(slog.NewTextHandler(os.Stderr, opts)), level
}

func parseLevel(c config.Log) slog.Level {
	var level slog.Level
	_ = level.UnmarshalText([]byte(c.Level)) // config.Load has validated it.
	return level
}
