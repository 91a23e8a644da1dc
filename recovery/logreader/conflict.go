package logreader

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/format/recordbatch"
)

// agreedSections reports conflicting sections as unreadable, and returns the beginnings on which their versions agree.
//
// After a power loss, a leader can write the tail of its log again in the same leader epoch. The two versions then differ only from
// some batch on. GC joins a version's small sections, so a conflicting section may begin with many batches that are not in doubt.
func (c *cursor) agreedSections(ctx context.Context, store catalog.Store, conflicts [][]storedlog.Section) ([]storedlog.Section, error) {
	var agreed []storedlog.Section
	for _, versions := range conflicts {
		c.recordFailure(versions[0].Offsets(), fmt.Errorf("%s: %w: stored twice with different bytes", versions[0].Object, backends.ErrChecksum))
		beginning, err := commonBeginning(ctx, store, versions)
		switch {
		case err == nil:
			agreed = append(agreed, beginning)
		case errors.Is(err, backends.ErrNotFound) && !c.vanished[beginning.Object]:
			c.drop(beginning, err) // GC has moved the version, so the cursor scans its window again.
		case !catalog.IsLost(err):
			return nil, err
		}
	}
	return agreed, nil
}

var errNoCommonBatch = fmt.Errorf("%w: the first batches differ", backends.ErrChecksum)

// commonBeginning returns a section with the leading batches that are identical in all versions. If it cannot read a version, it
// returns that version and the error.
func commonBeginning(ctx context.Context, store catalog.Store, versions []storedlog.Section) (storedlog.Section, error) {
	section := versions[0]
	common, err := readSection(ctx, store, &section)
	if err != nil {
		return section, err
	}
	for i := range versions[1:] {
		other, readErr := readSection(ctx, store, &versions[1+i])
		if readErr != nil {
			return versions[1+i], readErr
		}
		length := 0
		for batch, header := range recordbatch.All(common) {
			if !bytes.HasPrefix(other[length:], batch) {
				break
			}
			length += len(batch)
			section.Last = header.LastOffset
		}
		common = common[:length]
	}
	if len(common) == 0 {
		return section, errNoCommonBatch
	}
	section.Length = uint32(len(common))
	section.CRC32C = backends.Checksum(common)
	return section, nil
}
