package backends

import (
	"context"
	"errors"
)

// Write creates the object name with the content p. After an error, a part of the object may exist.
func Write(ctx context.Context, b Bucket, name string, p []byte) error {
	w, err := b.Create(ctx, name)
	if err != nil {
		return err
	}
	appendErr := w.Append(ctx, p, Checksum(p))
	closeErr := w.Close(ctx)
	return errors.Join(appendErr, closeErr)
}
