package logreader

import (
	"context"
	"fmt"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/format/recordbatch"
	"github.com/walbridge/walbridge/server/format/segment"
)

// readSection returns a section's bytes after verifying every record batch.
func readSection(ctx context.Context, store catalog.Store, s *storedlog.Section) ([]byte, error) {
	return catalog.TierOf(store, s.IsArchived).ReadValid(ctx, s.Object, int(s.Length), s.Position, func(p []byte) error {
		return verifySection(s, p)
	})
}

// verifySection verifies that the bytes are the record batches that the section's entry describes.
func verifySection(s *storedlog.Section, p []byte) error {
	e := &framev1.Entry{Restorable: true, BaseOffset: s.First, LastOffset: s.Last, Length: s.Length}
	for _, l := range s.Leader.Epochs {
		e.Lineage = append(e.Lineage, &framev1.EpochStart{Epoch: l.Epoch, StartOffset: l.Start})
	}
	c := segment.NewCheck(e)
	c.Add(p)
	crc, err := c.Finish()
	if err == nil && crc != s.CRC32C {
		err = fmt.Errorf("CRC-32C %08x, want %08x", crc, s.CRC32C)
	}
	if err == nil && s.UsableFrom > 0 {
		err = checkOriginal(p, s.UsableFrom)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", backends.ErrChecksum, err)
	}
	return nil
}

// checkOriginal fails if the cleaner has changed a batch above a copy, which may then have lost a tombstone of one of the copy's values.
// Earlier versions stored such batches for synchronous topics.
func checkOriginal(section []byte, from int64) error {
	for batch, header := range recordbatch.All(section) {
		if header.LastOffset >= from && recordbatch.IsCleaned(batch) {
			return fmt.Errorf("the batch at offset %d was cleaned before its upload", header.BaseOffset)
		}
	}
	return nil
}
