package gcs

import (
	"context"
	"errors"
	"fmt"

	"cloud.google.com/go/storage"

	"github.com/walbridge/walbridge/backends"
)

// put writes the object in one request. The service verifies its checksum, and rejects it if the name is in use. It is
// not retried: a second attempt would find the first one's object.
func (b *Bucket) put(ctx context.Context, name string, p []byte, crc uint32) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	object := b.writes.Object(b.object(name)).If(storage.Conditions{DoesNotExist: true}).
		Retryer(storage.WithPolicy(storage.RetryNever))
	w := object.NewWriter(ctx)
	w.Append = false
	w.ContentType = contentType
	// The SDK sends the checksum of the bytes with the last message. With SendCRC32C it would also send one with the
	// first one, and the service rejects the duplicate.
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
	a := w.Attrs()
	if a == nil {
		return errors.New("the stream ended without a response") // The SDK treats that as success.
	}
	if a.Size != int64(len(p)) || a.CRC32C != crc {
		return fmt.Errorf("the object has %d bytes with CRC-32C %08x, should have %d with %08x",
			a.Size, a.CRC32C, len(p), crc)
	}
	return nil
}
