package catalog

import (
	"cmp"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/walbridge/walbridge/server/catalog/storedlog"
)

const (
	// maxReadBytes bounds a coalesced read, unless a single section is larger.
	maxReadBytes = 4 << 20
	// maxGap is the number of unneeded bytes that are worth reading to save a request.
	maxGap = 64 << 10
)

// coalescedRead is one ranged read that covers several sections.
type coalescedRead struct {
	object     string
	start, end int64
	// refs counts the parts that have not been consumed.
	refs atomic.Int32

	// done is closed once bytes and err are set.
	done  chan struct{}
	bytes []byte
	err   error
}

// pendingPart is a log part that waits for a coalescedRead.
type pendingPart struct {
	storedlog.Part
	log int
	*coalescedRead
}

// nextRead plans the next read and removes its parts from logs. It returns nil if none are left. A broker's partitions
// share objects, so reading in storage order advances all logs at a similar pace.
func nextRead(logs [][]storedlog.Part) (*coalescedRead, []pendingPart) {
	var first *storedlog.Section
	for _, parts := range logs {
		if len(parts) > 0 && (first == nil || isStoredBefore(parts[0].Section, first)) {
			first = parts[0].Section
		}
	}
	if first == nil {
		return nil, nil
	}
	s := &coalescedRead{
		object: first.Object, start: first.Position, end: first.Position + int64(first.Length), done: make(chan struct{}),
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
	var pending []pendingPart
	for i := range logs {
		for len(logs[i]) > 0 && within(logs[i][0], s.end) {
			pending = append(pending, pendingPart{logs[i][0], i, s})
			logs[i] = logs[i][1:]
		}
	}
	s.refs.Store(int32(len(pending)))
	return s, pending
}

func isStoredBefore(a, b *storedlog.Section) bool {
	return cmp.Or(strings.Compare(a.Object, b.Object), cmp.Compare(a.Position, b.Position)) < 0
}
