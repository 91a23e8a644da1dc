package storedlog

import (
	"cmp"
	"slices"
)

// Two leader epoch histories that share an epoch describe the same log up to it. But each may know less than the other: Kafka drops the
// epochs below the log start offset, and a replica that has fetched a cleaned log knows an epoch only from its first surviving batch.

// mergeHistories returns the history of the newest leader, with all that the sections' histories know of its log.
func mergeHistories(newest *Leader, sections []Section) []Epoch {
	isSeen := map[*Leader]bool{newest: true}
	var rest []*Leader
	for _, s := range sections {
		if !isSeen[s.Leader] {
			isSeen[s.Leader] = true
			rest = append(rest, s.Leader)
		}
	}
	slices.SortFunc(rest, func(a, b *Leader) int { return cmp.Or(b.Compare(a), cmp.Compare(a.Epochs[0].Start, b.Epochs[0].Start)) })

	epochs := newest.Epochs
	for len(rest) > 0 { // A merged history may connect that of another leader.
		next := slices.IndexFunc(rest, func(l *Leader) bool { return lastShared(l.Epochs, epochs) >= 0 })
		if next < 0 {
			break
		}
		epochs = Merge(epochs, rest[next].Epochs)
		rest = slices.Delete(rest, next, next+1)
	}
	return epochs
}

// MergeEmptied adds to a history the epochs that Kafka has dropped because the log was empty at an election. No shared epoch then proves
// that the previous leader's records were in the log. They count unless they go beyond the history's start, which shows a truncation, or
// end before the offset from which a gap after them would be reported.
func MergeEmptied(epochs []Epoch, sections []Section, reportedFrom int64) []Epoch {
	for len(epochs) > 0 {
		first := epochs[0]
		if !slices.ContainsFunc(sections, func(s Section) bool { return s.Leader.Epoch < first.Epoch }) {
			break
		}
		sections = slices.DeleteFunc(slices.Clone(sections), func(s Section) bool { return s.Leader.Epoch >= first.Epoch })
		previous := newLog(sections)
		if previous.Newest.Last >= first.Start || previous.Newest.Last < reportedFrom {
			break
		}
		epochs = Merge(epochs, previous.Epochs)
	}
	return epochs
}

// Merge adds to a history what an older one knows of the same log. The first history must not be empty.
func Merge(epochs, older []Epoch) []Epoch {
	shared := lastShared(older, epochs)
	if shared < 0 {
		return slices.Concat(before(older, epochs[0]), epochs)
	}
	if known := older[:shared+1]; len(known) <= len(epochs) && slices.Equal(known, epochs[:len(known)]) {
		return epochs // The logs of one partition share their histories.
	}
	all := slices.Concat(epochs, older[:shared+1])
	slices.SortFunc(all, func(a, b Epoch) int { return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.Start, b.Start)) })
	return slices.CompactFunc(all, func(a, b Epoch) bool { return a.Epoch == b.Epoch })
}

// Splice returns the history of a log that has an older log's batches up to their last shared epoch. Either history may be empty.
func Splice(older, epochs []Epoch) []Epoch {
	if len(older) == 0 {
		return epochs
	}
	if shared := lastShared(older, epochs); shared >= 0 {
		older, epochs = older[:shared+1], epochs[indexOfEpoch(epochs, older[shared].Epoch)+1:]
	}
	if len(epochs) == 0 {
		return older
	}
	return slices.Concat(before(older, epochs[0]), epochs)
}

// before returns the epochs that can precede another one.
func before(epochs []Epoch, next Epoch) []Epoch {
	return slices.DeleteFunc(slices.Clone(epochs), func(e Epoch) bool { return e.Epoch >= next.Epoch || e.Start >= next.Start })
}

// lastShared returns the index in older of the last epoch that both histories have, or -1.
func lastShared(older, epochs []Epoch) int {
	for i, e := range slices.Backward(older) {
		if indexOfEpoch(epochs, e.Epoch) >= 0 {
			return i
		}
	}
	return -1
}

// EpochAt returns the leader epoch of an offset, or -1 if it precedes the history.
func EpochAt(epochs []Epoch, offset int64) int32 {
	epoch := int32(-1)
	for _, e := range epochs {
		if e.Start <= offset {
			epoch = e.Epoch
		}
	}
	return epoch
}

// indexOfEpoch returns the index of a leader epoch in a history, or -1.
func indexOfEpoch(epochs []Epoch, epoch int32) int {
	return slices.IndexFunc(epochs, func(e Epoch) bool { return e.Epoch == epoch })
}
