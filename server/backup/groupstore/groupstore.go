// Package groupstore writes, lists and reads the snapshots of the groups' offsets (ADR 28).
//
// A snapshot has the answers of one broker's group coordinator. It consists of one or more parts, each of which is an object:
//
//	<cluster>/groups/<hour>/<broker>-<time>-<part>
//
// The last part has the snapshot's coverage, so a snapshot whose write was interrupted covers nothing. The daemon only writes and
// deletes snapshots. Recoveries read them.
package groupstore

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/walbridge/walbridge/backends"
)

const (
	// MaxPartBytes is the size limit of a part's object.
	MaxPartBytes = 4 << 20
	// hourLayout is the form of an hour in a name.
	hourLayout = "20060102T1500"
)

// ID identifies a snapshot within its cluster.
type ID struct {
	Broker int32
	// StartedAtMs is the time before which no offset was read, in Unix milliseconds by the clock of the broker's host.
	StartedAtMs int64
}

// StartedAt returns StartedAtMs as a time.
func (id ID) StartedAt() time.Time { return time.UnixMilli(id.StartedAtMs) }

// PartName returns the name of a part. Parts count from 0.
func (id ID) PartName(cluster string, part int) string {
	return fmt.Sprintf("%s/%d-%d-%d", HourDir(cluster, id.StartedAt()), id.Broker, id.StartedAtMs, part)
}

// Dir returns the directory of a cluster's snapshots.
func Dir(cluster string) string { return cluster + "/groups" }

// HourDir returns the directory of the snapshots that have started in the same hour as a time.
func HourDir(cluster string, at time.Time) string {
	return Dir(cluster) + "/" + at.UTC().Format(hourLayout)
}

// WritePart stores an encoded GroupSnapshotPart, without decoding it. It takes ownership of encoded.
func WritePart(ctx context.Context, bucket backends.Bucket, cluster string, id ID, part int, encoded []byte) error {
	content := binary.BigEndian.AppendUint32(encoded, backends.Checksum(encoded))
	if err := backends.Write(backends.WithAtomicWrite(ctx), bucket, id.PartName(cluster, part), content); err != nil {
		return fmt.Errorf("store a snapshot of the groups: %w", err)
	}
	return nil
}

// Hours returns the starts of the hours that may have snapshots, the newest first.
func Hours(ctx context.Context, bucket backends.Bucket, cluster string) ([]time.Time, error) {
	dirs, err := bucket.Dirs(ctx, Dir(cluster))
	if err != nil {
		return nil, fmt.Errorf("list the snapshots of the groups: %w", err)
	}
	var hours []time.Time
	for _, dir := range slices.Backward(dirs) {
		hour, err := time.Parse(hourLayout, path.Base(dir))
		if err == nil && dir == HourDir(cluster, hour) {
			hours = append(hours, hour)
		}
	}
	return hours, nil
}

// Listed is a snapshot in a listing. Its parts may be incomplete or corrupt.
type Listed struct {
	ID
	// Parts has the objects by their numbers.
	Parts map[int]backends.Object
}

// List returns the snapshots of all brokers that have started in one hour, the newest first. It ignores objects whose name is not
// canonical.
func List(ctx context.Context, bucket backends.Bucket, cluster string, hour time.Time) ([]Listed, error) {
	parts := map[ID]map[int]backends.Object{}
	for o, err := range backends.ListBounded(ctx, bucket, HourDir(cluster, hour)) {
		if err != nil {
			return nil, fmt.Errorf("list the snapshots of the groups: %w", err)
		}
		var id ID
		var part int
		_, parseErr := fmt.Sscanf(path.Base(o.Name), "%d-%d-%d", &id.Broker, &id.StartedAtMs, &part)
		if parseErr != nil || part < 0 || o.Name != id.PartName(cluster, part) {
			continue
		}
		if parts[id] == nil {
			parts[id] = map[int]backends.Object{}
		}
		parts[id][part] = o
	}
	var listed []Listed
	for id, objects := range parts {
		listed = append(listed, Listed{ID: id, Parts: objects})
	}
	slices.SortFunc(listed, func(a, b Listed) int {
		return cmp.Or(cmp.Compare(b.StartedAtMs, a.StartedAtMs), cmp.Compare(a.Broker, b.Broker))
	})
	return listed, nil
}
