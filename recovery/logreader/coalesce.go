package logreader

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
)

const (
	// maxReadBytes bounds a coalesced read, unless a single section is larger.
	maxReadBytes = 4 << 20
	// maxGap is the number of unneeded bytes that are worth reading to save a request. They take less time and CPU.
	maxGap = 256 << 10
)

// coalescedRead is one ranged read that covers several sections.
type coalescedRead struct {
	object     string
	isArchived bool
	start, end int64
	parts      []partData
	// duration is how long the read has taken.
	duration time.Duration
	// used is closed once the parts have been used. earlier has that channel of the previous read of each of their logs.
	used    chan struct{}
	earlier []chan struct{}
}

// partData is the result of reading a part.
type partData struct {
	storedlog.Part
	// log is the index of the part's log in the argument of newReadPlan.
	log int
	// bytes holds the whole section that contains the part, unless err is set.
	bytes []byte
	err   error
}

// readParts calls use for the parts of each log in order, and stops if use fails. Nearby sections are read ahead with
// one request, even across logs. A slow request delays only its own logs.
func readParts(ctx context.Context, store catalog.Store, plan *readPlan, ahead *readAhead, use func(partData) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ready := make(chan *coalescedRead)
	go func() {
		var reads sync.WaitGroup
		for r := plan.next(); r != nil && ahead.acquire(ctx, r.end-r.start) == nil; r = plan.next() {
			reads.Go(func() {
				r.run(ctx, store)
				r.sendInOrder(ctx, ready)
			})
		}
		reads.Wait()
		close(ready)
	}()
	for r := range ready {
		for _, p := range r.parts {
			if err := use(p); err != nil {
				return err
			}
		}
		close(r.used)
		ahead.release(r.end-r.start, r.duration)
	}
	return ctx.Err()
}

// sendInOrder sends the read once the earlier parts of its logs have been used.
func (r *coalescedRead) sendInOrder(ctx context.Context, ready chan<- *coalescedRead) {
	for _, used := range r.earlier {
		select {
		case <-used:
		case <-ctx.Done():
			return
		}
	}
	select {
	case ready <- r:
	case <-ctx.Done():
	}
}

// run reads the parts. If the coalesced read fails or is corrupt, it rereads single sections from any bucket.
func (r *coalescedRead) run(ctx context.Context, store catalog.Store) {
	start := time.Now()
	data, readErr := catalog.TierOf(store, r.isArchived).ReadValid(ctx, r.object, int(r.end-r.start), r.start, nil)
	r.duration = time.Since(start)
	// commonErr fails the remaining parts at once. It is the absence of the object, or the first reread error that is not permanent,
	// because retrying each part would take minutes.
	var commonErr error
	if errors.Is(readErr, backends.ErrNotFound) {
		commonErr = readErr
	}
	for i := range r.parts {
		part := &r.parts[i]
		if commonErr != nil {
			part.err = commonErr
			continue
		}
		if readErr == nil {
			start := part.Section.Position - r.start
			part.bytes = data[start : start+int64(part.Section.Length)]
			if verifySection(part.Section, part.bytes) == nil {
				continue
			}
		}
		part.bytes, part.err = readSection(ctx, store, part.Section)
		if part.err != nil && !catalog.IsLost(part.err) {
			commonErr = part.err
		}
	}
}

// readPlan divides the parts of logs among reads. A broker's partitions share objects, so reading in storage order advances all logs at a
// similar pace.
type readPlan struct {
	// logs has the parts that no read has yet.
	logs [][]storedlog.Part
	// isStopped reports whether a log's remaining parts are no longer needed.
	isStopped func(log int) bool
	// unplanned has the indexes of the logs that are not empty, in the storage order of their first parts.
	unplanned queue[int]
	// lastUsed has the channel coalescedRead.used of each log's latest read.
	lastUsed []chan struct{}
}

func newReadPlan(logs [][]storedlog.Part, isStopped func(log int) bool) *readPlan {
	p := &readPlan{logs: logs, isStopped: isStopped, lastUsed: make([]chan struct{}, len(logs))}
	p.unplanned.isBefore = func(a, b int) bool { return isStoredBefore(logs[a][0].Section, logs[b][0].Section) }
	for i := range logs {
		p.enqueue(i)
	}
	return p
}

func (p *readPlan) enqueue(log int) {
	if len(p.logs[log]) > 0 {
		p.unplanned.add(log)
	}
}

// next plans the next read. It returns nil if no parts are left.
func (p *readPlan) next() *coalescedRead {
	var r *coalescedRead
	// candidates are the logs whose first part the read may reach.
	var candidates []int
	for p.unplanned.Len() > 0 {
		s := p.logs[p.unplanned.first()][0].Section
		if r != nil && (s.Object != r.object || s.Position >= r.start+maxReadBytes) {
			break
		}
		log := p.unplanned.removeFirst()
		if p.isStopped(log) {
			continue
		}
		if r == nil {
			r = &coalescedRead{object: s.Object, isArchived: s.IsArchived, start: s.Position, end: endPosition(s), used: make(chan struct{})}
		}
		candidates = append(candidates, log)
	}
	if r == nil {
		return nil
	}
	p.extend(r, candidates)
	for _, log := range candidates {
		p.assign(r, log)
		p.enqueue(log)
	}
	return r
}

// assign moves the leading parts of a log that a read covers to that read.
func (p *readPlan) assign(r *coalescedRead, log int) {
	count := len(r.parts)
	for len(p.logs[log]) > 0 && r.wouldCover(p.logs[log][0].Section, r.end) {
		r.parts = append(r.parts, partData{Part: p.logs[log][0], log: log})
		p.logs[log] = p.logs[log][1:]
	}
	if len(r.parts) == count {
		return
	}
	if previous := p.lastUsed[log]; previous != nil {
		r.earlier = append(r.earlier, previous)
	}
	p.lastUsed[log] = r.used
}

// extend moves the end of a read past the following sections of some logs, within maxReadBytes and maxGap.
func (p *readPlan) extend(r *coalescedRead, logs []int) {
	var nearby []*storedlog.Section
	for _, log := range logs {
		for _, part := range p.logs[log] {
			if !r.wouldCover(part.Section, r.start+maxReadBytes) {
				break
			}
			nearby = append(nearby, part.Section)
		}
	}
	slices.SortFunc(nearby, func(a, b *storedlog.Section) int { return cmp.Compare(a.Position, b.Position) })
	for _, section := range nearby {
		if section.Position > r.end+maxGap {
			break
		}
		r.end = max(r.end, endPosition(section))
	}
}

// wouldCover reports whether the read would contain a section if it ended at the given position.
func (r *coalescedRead) wouldCover(s *storedlog.Section, end int64) bool {
	return s.Object == r.object && s.Position >= r.start && endPosition(s) <= end
}

// endPosition returns the position in the object after the last byte of a section.
func endPosition(s *storedlog.Section) int64 { return s.Position + int64(s.Length) }

func isStoredBefore(a, b *storedlog.Section) bool {
	return cmp.Or(compareByTime(a.Object, b.Object), cmp.Compare(a.Position, b.Position)) < 0
}

// compareByTime defines the storage order of objects, and that of windows. The last part of their names sorts by time.
//
// By their whole names, the merged windows would follow the newer minutes. Each partition would then read the minutes alone as soon
// as it reached them, instead of sharing the requests with the other partitions.
func compareByTime(a, b string) int {
	return cmp.Or(strings.Compare(path.Base(a), path.Base(b)), strings.Compare(a, b))
}
