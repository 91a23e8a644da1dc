package catalog

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/format/frame"
)

const (
	// FetchMemory is the memory budget of a Fetcher in bytes. A larger section is read alone.
	FetchMemory   = maxFetchBytes + maxIndexBytes
	maxFetchBytes = 48 << 20
	maxIndexBytes = 16 << 20
	// indexReadAhead covers the header and index of a frame with up to about 100 sections in one request.
	indexReadAhead = 16 << 10
	// memoryTimeout bounds the wait for the memory budget.
	memoryTimeout = 5 * time.Second
)

var (
	// ErrNoSection indicates that a SectionRef does not match the frame's index.
	ErrNoSection = errors.New("no such section")
	// ErrFull indicates a timeout while waiting for the memory budget.
	ErrFull = errors.New("too many bytes being read")
)

// SectionRef identifies a section within a frame.
type SectionRef struct {
	Position, Length uint32
	// TopicID and Partition must match the index, unless TopicID is empty.
	TopicID   []byte
	Partition int32
}

// indexEntry is the part of a framev1.Entry that is needed to locate and verify a section.
type indexEntry struct {
	topicID                  TopicID
	partition                int32
	position, length, crc32c uint32
}

// Fetcher reads single sections with checksummed ranged reads. It is safe for concurrent use.
//
// A section's checksum is in the frame's index, and a restarted broker fetches one section per partition. Fetcher
// caches indexes, because rereading them would be quadratic in the number of partitions (ADR 1). It caches no data.
type Fetcher struct {
	cluster string
	store   Store
	memory  *semaphore.Weighted

	mu         sync.Mutex
	indexes    map[frame.Extent][]indexEntry
	indexBytes int
}

// NewFetcher returns a Fetcher for the objects of a cluster.
func NewFetcher(cluster string, store Store) *Fetcher {
	return &Fetcher{
		cluster: cluster, store: store, memory: semaphore.NewWeighted(maxFetchBytes),
		indexes: map[frame.Extent][]indexEntry{},
	}
}

// Fetch reads a section of the frame at x and passes it to use. The bytes count against the memory budget until use
// returns. They are verified against the index, and the index against x; after a mismatch the next bucket is tried.
//
// Fetch fails with ErrNoSection, ErrFull, the error of use, or an error of the store that names object and offset.
func (f *Fetcher) Fetch(ctx context.Context, x frame.Extent, ref SectionRef, use func([]byte) error) error {
	index, err := f.index(ctx, x)
	if err != nil {
		return err
	}
	i, found := slices.BinarySearchFunc(index, ref.Position, func(e indexEntry, position uint32) int {
		return cmp.Compare(e.position, position)
	})
	if !found || index[i].length != ref.Length {
		return fmt.Errorf("%w: no entry of %d bytes at position %d", ErrNoSection, ref.Length, ref.Position)
	}
	e := index[i]
	if len(ref.TopicID) > 0 && (!bytes.Equal(ref.TopicID, e.topicID[:]) || ref.Partition != e.partition) {
		return fmt.Errorf("%w: the entry at position %d belongs to partition %d of topic %x, not partition %d of %.32x",
			ErrNoSection, ref.Position, e.partition, e.topicID[:], ref.Partition, ref.TopicID)
	}
	return f.read(ctx, x, int64(e.position), int64(e.length), func(b []byte) error {
		if crc := backends.Checksum(b); crc != e.crc32c {
			return fmt.Errorf("%w: CRC-32C %08x, want %08x", backends.ErrChecksum, crc, e.crc32c)
		}
		return nil
	}, use)
}

// read passes n bytes at position off of the frame to use, from the first bucket whose bytes pass valid.
func (f *Fetcher) read(ctx context.Context, x frame.Extent, off, n int64, valid, use func([]byte) error) error {
	waitCtx, cancel := context.WithTimeoutCause(ctx, memoryTimeout, ErrFull)
	defer cancel()
	if f.memory.Acquire(waitCtx, min(n, maxFetchBytes)) != nil {
		return context.Cause(waitCtx)
	}
	defer f.memory.Release(min(n, maxFetchBytes))
	b, err := f.store.ReadValid(ctx, x.Object.Name(f.cluster), int(n), x.Position+off, valid)
	if err != nil {
		return err
	}
	return use(b)
}

// index returns the verified index of the frame at x. On a cache miss it makes one read, or two for a long index.
func (f *Fetcher) index(ctx context.Context, x frame.Extent) ([]indexEntry, error) {
	f.mu.Lock()
	index := f.indexes[x]
	f.mu.Unlock()
	valid := func(b []byte) error {
		if _, _, err := decodeIndex(x, b); !errors.Is(err, frame.ErrVersion) { // A newer format is no bucket failure.
			return err
		}
		return nil
	}
	for n := min(int64(x.Length), indexReadAhead); index == nil; {
		err := f.read(ctx, x, 0, n, valid, func(b []byte) (err error) {
			index, n, err = decodeIndex(x, b)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	f.cacheIndex(x, index)
	return index, nil
}

// decodeIndex decodes a prefix of the frame at x. If the prefix is too short, it returns only the required length.
func decodeIndex(x frame.Extent, prefix []byte) (index []indexEntry, required int64, err error) {
	h, err := frame.DecodeHeader(prefix)
	switch {
	case err != nil:
		return nil, 0, err
	case h.Size() != int64(x.Length):
		return nil, 0, fmt.Errorf("%w: frame has %d bytes, want %d", backends.ErrChecksum, h.Size(), x.Length)
	case h.IndexEnd() > int64(len(prefix)):
		return nil, h.IndexEnd(), nil
	}
	decoded, err := frame.DecodeIndex(prefix)
	if err != nil {
		return nil, 0, err
	}
	if decoded.CRC32C != x.CRC32C { // Combined from the checksums of the header, the index and all sections.
		return nil, 0, fmt.Errorf("%w: frame has CRC-32C %08x, want %08x", backends.ErrChecksum, decoded.CRC32C, x.CRC32C)
	}
	index = make([]indexEntry, len(decoded.Index.GetEntries()))
	for i, e := range decoded.Index.GetEntries() {
		index[i] = indexEntry{TopicID(e.GetTopicId()), e.GetPartition(), e.GetPosition(), e.GetLength(), e.GetCrc32C()}
	}
	return index, 0, nil
}

// cacheIndex adds an index if it is absent, and evicts arbitrary ones to stay within maxIndexBytes.
func (f *Fetcher) cacheIndex(x frame.Extent, index []indexEntry) {
	const bytesPerIndex, bytesPerEntry = 128, 32
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.indexes[x] != nil {
		return
	}
	f.indexBytes += bytesPerIndex + bytesPerEntry*len(index)
	for victim, entries := range f.indexes {
		if f.indexBytes <= maxIndexBytes {
			break
		}
		delete(f.indexes, victim)
		f.indexBytes -= bytesPerIndex + bytesPerEntry*len(entries)
	}
	f.indexes[x] = index
}
