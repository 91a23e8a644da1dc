package catalog

import (
	"cmp"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/walbridge/walbridge/server/catalog/storedlog"
)

const (
	// longest is how much is read at once, unless a section is longer.
	longest = 4 << 20
	// maxGap is how many bytes that nobody wants are read to save a request.
	maxGap = 64 << 10
)

// stretch is a range of an object that is read at once.
type stretch struct {
	object  string
	at, end int64
	// shares counts the sections in it that are still needed.
	shares atomic.Int32

	// read is closed when bytes and err are there.
	read  chan struct{}
	bytes []byte
	err   error
}

// share is a part of a log that lies in a stretch.
type share struct {
	storedlog.Part
	log int
	*stretch
}

// nextStretch takes the parts off the logs that are to be read next, or returns nil if there are no more. Logs of the same broker were
// stored together, so all of them go on at about the same time.
func nextStretch(logs [][]storedlog.Part) (*stretch, []share) {
	var first *storedlog.Section
	for _, parts := range logs {
		if len(parts) > 0 && (first == nil || before(parts[0].Section, first)) {
			first = parts[0].Section
		}
	}
	if first == nil {
		return nil, nil
	}
	s := &stretch{object: first.Object, at: first.Position, end: first.Position + int64(first.Length), read: make(chan struct{})}
	within := func(p storedlog.Part, end int64) bool {
		return p.Section.Object == s.object && p.Section.Position >= s.at && p.Section.Position+int64(p.Section.Length) <= end
	}
	var near []*storedlog.Section
	for _, parts := range logs {
		for i := 0; i < len(parts) && within(parts[i], s.at+longest); i++ {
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
	var shares []share
	for i := range logs {
		for len(logs[i]) > 0 && within(logs[i][0], s.end) {
			shares = append(shares, share{logs[i][0], i, s})
			logs[i] = logs[i][1:]
		}
	}
	s.shares.Store(int32(len(shares)))
	return s, shares
}

func before(a, b *storedlog.Section) bool {
	return cmp.Or(strings.Compare(a.Object, b.Object), cmp.Compare(a.Position, b.Position)) < 0
}
