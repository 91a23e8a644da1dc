package gcs

import (
	"context"
	"errors"
	"fmt"

	"cloud.google.com/go/storage"

	"github.com/walbridge/walbridge/backends"
)

// put writes an object of a regional bucket in one request. The service verifies the checksum, and rejects the object if
// its name is in use. The request is not retried, because a second attempt could find the first attempt's object.
func (b *Bucket) put(ctx context.Context, name string, p []byte, crc uint32) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	object := b.writes.Object(b.fullName(name)).If(storage.Conditions{DoesNotExist: true}).
		Retryer(storage.WithPolicy(storage.RetryNever))
	w := object.NewWriter(ctx)
	w.Append = false
	w.ContentType = contentType
	// Without chunks, the SDK sends the checksum of the bytes with the last message. SendCRC32C stays unset: it would add
	// a checksum to the first message, and the service rejects a duplicate.
	w.ChunkSize = 0
	_, err := w.Write(p)
	if err == nil {
		err = w.Close()
	}
	switch {
	case isAlreadyExists(err):
		return fmt.Errorf("%w: %w", backends.ErrExists, err)
	case err != nil:
		return err
	}
	stored := w.Attrs()
	if stored == nil {
		return errors.New("the stream ended without a response") // The SDK treats that as success.
	}
	if stored.Size != int64(len(p)) || stored.CRC32C != crc {
		return fmt.Errorf("the object has %d bytes with CRC-32C %08x, should have %d with %08x",
			stored.Size, stored.CRC32C, len(p), crc)
	}
	return nil
}
