// Package credfile detects the rotation of credential files, which the cloud SDKs read only once.
package credfile

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	"time"
)

const (
	// PollInterval is the time between two reads of a watched file.
	PollInterval = 5 * time.Second

	reloadTimeout = 30 * time.Second
)

// Watch calls reload whenever the file's content differs from the content that was last loaded, initially loaded. It
// compares contents, so it also detects renames and the symlink swap of a Kubernetes volume. If reload fails, it must
// keep the previous credentials; it is retried after PollInterval. Watch returns when ctx is done.
func Watch(ctx context.Context, path string, loaded []byte, log *slog.Logger, reload func(context.Context) error) {
	tick := time.NewTicker(PollInterval)
	defer tick.Stop()
	for failed := false; ; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		content, err := os.ReadFile(path)
		changed := err == nil && !bytes.Equal(content, loaded)
		if changed {
			bounded, cancel := context.WithTimeout(ctx, reloadTimeout)
			err = reload(bounded)
			cancel()
		}
		switch {
		case ctx.Err() != nil:
			return
		case err != nil && !failed:
			log.Warn("cannot refresh credentials; retrying", "kind", "file", "path", path, "err", err)
		case err == nil && changed:
			loaded = content
			log.Info("bucket credentials reloaded", "path", path)
		}
		failed = err != nil
	}
}
