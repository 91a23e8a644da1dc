package catalog

import (
	"context"
	"fmt"
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/format/frame"
)

// putSections stores a frame with n sections of 300 bytes.
func putSections(f *catalogtest.Fixture, n int, mutate catalogtest.Mutation) (x frame.Extent, refs []SectionRef) {
	var sections []frame.Section
	for p := range int32(n) {
		sections = append(sections, f.Section(p, fmt.Appendf(nil, "%0300d", p), 0, 0))
	}
	x, entries := f.PutFrame(mutate, sections...)
	for _, e := range entries {
		refs = append(refs, SectionRef{e.Position, e.Length, e.TopicId, e.Partition})
	}
	return x, refs
}

// fetchSection fails the test if wrong bytes are served.
func fetchSection(t *testing.T, f *Fetcher, x frame.Extent, ref SectionRef) error {
	return f.Fetch(t.Context(), x, ref, func(b []byte) error {
		require.Equal(t, fmt.Sprintf("%0300d", ref.Partition), string(b))
		return nil
	})
}

type countingStore struct {
	Store
	reads, bytes atomic.Int64
}

func (s *countingStore) ReadValid(
	ctx context.Context, name string, n int, off int64, valid func([]byte) error,
) ([]byte, error) {
	s.reads.Add(1)
	s.bytes.Add(int64(n))
	return s.Store.ReadValid(ctx, name, n, off, valid)
}

// A restarted broker fetches one section per partition.
func TestFetchReadsIndexOnce(t *testing.T) {
	f := catalogtest.New(t)
	x, refs := putSections(f, 1000, nil)
	store := &countingStore{Store: f.Quorum()}
	fetcher := NewFetcher(catalogtest.Cluster, store)
	for _, ref := range refs {
		require.NoError(t, fetchSection(t, fetcher, x, ref))
	}
	require.EqualValues(t, 2+len(refs), store.reads.Load())
	require.EqualValues(t, indexReadAhead+x.Length, store.bytes.Load())
}

func TestFetchNeverServesCorruptData(t *testing.T) {
	const sections = 200 // The index is longer than indexReadAhead.
	_, refs := putSections(catalogtest.New(t), sections, nil)
	ref := refs[0]
	for name, tc := range map[string]struct{ corruptAt, readAt uint32 }{
		"header": {10, 0}, "index": {ref.Position - 1, 0}, "section": {ref.Position + 7, ref.Position},
	} {
		t.Run(name, func(t *testing.T) {
			f := catalogtest.New(t)
			fetcher := NewFetcher(catalogtest.Cluster, f.Quorum())
			putCorrupt := func(replicas int) frame.Extent {
				x, _ := putSections(f, sections, func(zone int, object []byte) []byte {
					if zone < replicas {
						object[tc.corruptAt] ^= 1
					}
					return object
				})
				return x
			}
			require.NoError(t, fetchSection(t, fetcher, putCorrupt(2), ref))
			x := putCorrupt(3)
			err := fetchSection(t, fetcher, x, ref)
			require.ErrorIs(t, err, backends.ErrChecksum)
			require.ErrorContains(t, err, fmt.Sprintf("%s at %d+", x.Object.Name(catalogtest.Cluster), tc.readAt))
		})
	}
}

func TestFetchRejectsInvalidRequests(t *testing.T) {
	f := catalogtest.New(t)
	extent, refs := putSections(f, 3, nil)
	fetcher := NewFetcher(catalogtest.Cluster, f.Quorum())
	var x frame.Extent
	var ref SectionRef
	for name, tc := range map[string]struct {
		mutate func()
		want   error
	}{
		"unknown object":      {func() { x.Object.ULID[15]++ }, backends.ErrNotFound},
		"extent past the end": {func() { x.Position++ }, backends.ErrRange},
		"huge extent":         {func() { x.Length = frame.MaxSize }, backends.ErrRange},
		"short extent":        {func() { x.Length-- }, backends.ErrChecksum},
		"wrong checksum":      {func() { x.CRC32C++ }, backends.ErrChecksum},
		"wrong position":      {func() { ref.Position++ }, ErrNoSection},
		"zero position":       {func() { ref.Position = 0 }, ErrNoSection},
		"huge position":       {func() { ref.Position = math.MaxUint32 }, ErrNoSection},
		"wrong length":        {func() { ref.Length++ }, ErrNoSection},
		"wrong topic":         {func() { ref.TopicID = []byte("x") }, ErrNoSection},
		"wrong partition":     {func() { ref.Partition++ }, ErrNoSection},
	} {
		x, ref = extent, refs[1]
		tc.mutate()
		require.ErrorIs(t, fetchSection(t, fetcher, x, ref), tc.want, name)
	}
}

func TestFetchTimesOutAndRecovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, plan := catalogtest.New(t), faulty.NewPlan(1)
		x, refs := putSections(f, 1, nil)
		for i, b := range f.Buckets {
			f.Buckets[i] = faulty.Wrap(b, plan)
		}
		fetcher := NewFetcher(catalogtest.Cluster, f.Quorum())
		plan.Set(faulty.Faults{Hang: 1}, faulty.Read)
		require.Error(t, fetchSection(t, fetcher, x, refs[0]))
		plan.Set(faulty.Faults{}, faulty.Read)
		require.NoError(t, fetchSection(t, fetcher, x, refs[0]))
	})
}

func TestFetchMemoryIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := catalogtest.New(t)
		x, refs := putSections(f, 1, nil)
		fetcher := NewFetcher(catalogtest.Cluster, f.Quorum())
		require.True(t, fetcher.memory.TryAcquire(maxFetchBytes-int64(x.Length))) // Leave space for one section.
		start := time.Now()
		err := fetcher.Fetch(t.Context(), x, refs[0], func([]byte) error { return fetchSection(t, fetcher, x, refs[0]) })
		require.ErrorIs(t, err, ErrFull)
		require.Equal(t, memoryTimeout, time.Since(start))
		require.NoError(t, fetchSection(t, fetcher, x, refs[0]))

		index := make([]indexEntry, 10_000)
		for i := range int64(100) {
			fetcher.cacheIndex(frame.Extent{Position: i}, index)
		}
		require.InDelta(t, maxIndexBytes/32/len(index), len(fetcher.indexes), 1)
	})
}

// fetchNeighbors returns the number of sections that one call has served, and fails the test unless their bytes are right.
func fetchNeighbors(t *testing.T, f *Fetcher, x frame.Extent, refs []SectionRef) (int, error) {
	var got, want []byte
	count, err := f.FetchNeighbors(t.Context(), x, refs, func(b []byte) error {
		got = append(got, b...)
		return nil
	})
	for _, ref := range refs[:count] {
		want = fmt.Appendf(want, "%0300d", ref.Partition)
	}
	require.Equal(t, string(want), string(got))
	return count, err
}

func TestFetchReadsNeighborsTogether(t *testing.T) {
	f := catalogtest.New(t)
	x, refs := putSections(f, 15_000, nil)
	store := &countingStore{Store: f.Quorum()}
	fetcher := NewFetcher(catalogtest.Cluster, store)
	require.NoError(t, fetchSection(t, fetcher, x, refs[0]))
	for name, tc := range map[string]struct {
		refs []SectionRef
		want int
	}{
		"consecutive":          {refs[:1000], 1000},
		"in any order":         {[]SectionRef{refs[7], refs[8], refs[2], refs[2], refs[900]}, 5},
		"far apart":            {[]SectionRef{refs[0], refs[1], refs[5000], refs[2]}, 2},
		"more than one buffer": {refs, maxRunBytes / 300},
	} {
		store.reads.Store(0)
		count, err := fetchNeighbors(t, fetcher, x, tc.refs)
		require.NoError(t, err, name)
		require.Equal(t, tc.want, count, name)
		require.EqualValues(t, 1, store.reads.Load(), name)
	}
}

func TestFetchCombinesTheIntactSectionsOfAllBuckets(t *testing.T) {
	f := catalogtest.New(t)
	x, refs := putSections(f, 5, func(zone int, object []byte) []byte {
		object[len(object)-1] ^= 1
		object[len(object)-1-300*(1+zone)] ^= 1
		return object
	})
	count, err := fetchNeighbors(t, NewFetcher(catalogtest.Cluster, f.Quorum()), x, refs)
	require.ErrorIs(t, err, backends.ErrChecksum, "no bucket has the last section")
	require.Equal(t, 4, count)
}
