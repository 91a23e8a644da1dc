// Package credfile detects the rotation of credential files, which the cloud SDKs read only once.
package credfile

import (
	"bytes"
	"context"
	"log/slog"
	"time"

	"github.com/walbridge/walbridge/internal/inputfile"
)

const (
	// PollInterval is the time between two reads of a watched file.
	PollInterval = 5 * time.Second

	// reloadTimeout limits one call of the reload function.
	reloadTimeout = 30 * time.Second
)

// Watch calls reload whenever the content of the file changes, until ctx is done. loaded is the content that the caller has
// already loaded. Watch compares contents, so it also detects renames and the symlink swap of a Kubernetes volume.
//
// If reload fails, it must keep the previous credentials. Watch logs the first failure, and retries after PollInterval.
func Watch(ctx context.Context, path string, loaded []byte, log *slog.Logger, reload func(context.Context) error) {
	tick := time.NewTicker(PollInterval)
	defer tick.Stop()
	wasFailing := false
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		content, err := inputfile.Read(path, inputfile.Settings)
		hasChanged := err == nil && !bytes.Equal(content, loaded)
		if hasChanged {
			reloadCtx, cancel := context.WithTimeout(ctx, reloadTimeout)
			err = reload(reloadCtx)
			cancel()
		}
		switch {
		case ctx.Err() != nil:
			return
		case err != nil && !wasFailing:
			log.Warn("cannot refresh credentials; retrying", "kind", "file", "path", path, "err", err)
		case err == nil && hasChanged:
			loaded = content
			log.Info("bucket credentials reloaded", "path", path)
		}
		wasFailing = err != nil
	}
}
