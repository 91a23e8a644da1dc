package catalog

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"golang.org/x/sync/semaphore"

	"github.com/walbridge/walbridge/server/wal/catalog/storedlog"
)

const (
	// maxReadBytes bounds a coalesced read, unless a single section is larger.
	maxReadBytes = 4 << 20
	// maxGap is the number of unneeded bytes that are worth reading to save a request. They take less time and CPU.
	maxGap = 256 << 10
	// Limits on the read-ahead. More would saturate a slow network and trigger hedged reads. A larger section is read
	// alone.
	maxReads, maxReadAheadBytes = 64, 32 << 20
)

// coalescedRead is one ranged read that covers several sections.
type coalescedRead struct {
	object     string
	start, end int64
	parts      []partData
	// done is closed once the parts' bytes and errors are set.
	done chan struct{}
}

// partData is a part of the log with the given index, with the bytes of its whole section or a read error.
type partData struct {
	storedlog.Part
	log   int
	bytes []byte
	err   error
}

// readParts calls use for the parts of each log in order, and stops if use fails. Nearby sections are read ahead with
// one request, even across logs.
func readParts(ctx context.Context, store Store, logs [][]storedlog.Part, use func(partData) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	memory, queue := semaphore.NewWeighted(maxReadAheadBytes), make(chan *coalescedRead, maxReads)
	go func() {
		defer close(queue)
		for r := nextRead(logs); r != nil && memory.Acquire(ctx, r.weight()) == nil; r = nextRead(logs) {
			select {
			case queue <- r:
				go r.run(ctx, store)
			case <-ctx.Done():
			}
		}
	}()
	for r := range queue {
		<-r.done
		for _, p := range r.parts {
			if err := use(p); err != nil {
				return err
			}
		}
		memory.Release(r.weight())
	}
	return ctx.Err()
}

func (r *coalescedRead) weight() int64 { return min(r.end-r.start, maxReadAheadBytes) }

// run reads the parts. If the coalesced read fails or is corrupt, it rereads single sections from any bucket.
func (r *coalescedRead) run(ctx context.Context, store Store) {
	defer close(r.done)
	bytes, err := store.ReadValid(ctx, r.object, int(r.end-r.start), r.start, nil)
	var outage error // Retrying each remaining section would take minutes.
	for i := range r.parts {
		p := &r.parts[i]
		if err == nil {
			p.bytes = bytes[p.Section.Position-r.start:][:p.Section.Length]
		}
		if p.err = outage; outage == nil && (err != nil || verifySection(p.Section, p.bytes) != nil) {
			if p.bytes, p.err = readSection(ctx, store, p.Section); !IsLost(p.err) {
				outage = p.err
			}
		}
	}
}

// nextRead plans the next read and removes its parts from logs. It returns nil if none are left. A broker's partitions
// share objects, so reading in storage order advances all logs at a similar pace.
func nextRead(logs [][]storedlog.Part) *coalescedRead {
	var first *storedlog.Section
	for _, parts := range logs {
		if len(parts) > 0 && (first == nil || isStoredBefore(parts[0].Section, first)) {
			first = parts[0].Section
		}
	}
	if first == nil {
		return nil
	}
	s := &coalescedRead{
		object: first.Object, start: first.Position, end: first.Position + int64(first.Length),
		done: make(chan struct{}),
	}
	within := func(p storedlog.Part, end int64) bool {
		return p.Section.Object == s.object && p.Section.Position >= s.start &&
			p.Section.Position+int64(p.Section.Length) <= end
	}
	var near []*storedlog.Section
	for _, parts := range logs {
		for i := 0; i < len(parts) && within(parts[i], s.start+maxReadBytes); i++ {
			near = append(near, parts[i].Section)
		}
	}
	slices.SortFunc(near, func(a, b *storedlog.Section) int { return cmp.Compare(a.Position, b.Position) })
	for _, n := range near {
		if n.Position > s.end+maxGap {
			break
		}
		s.end = max(s.end, n.Position+int64(n.Length))
	}
	for i := range logs {
		for len(logs[i]) > 0 && within(logs[i][0], s.end) {
			s.parts = append(s.parts, partData{Part: logs[i][0], log: i})
			logs[i] = logs[i][1:]
		}
	}
	return s
}

func isStoredBefore(a, b *storedlog.Section) bool {
	return cmp.Or(strings.Compare(a.Object, b.Object), cmp.Compare(a.Position, b.Position)) < 0
}
