package replay

import (
	"encoding/json"
	"maps"
	"slices"
	"time"
)

// maxReceiptBytes is the default of the brokers' offset.metadata.max.bytes.
const maxReceiptBytes = 4096

// receipt states that a partition of a target has all of its records (ADR 29). It has what a later run needs instead of reading them. It
// is stored as JSON in the metadata of an offset, so its fields keep their names.
type receipt struct {
	Selection selection
	Origin    Origin
	// Scanned is the result of the scan, without the topic's name.
	Scanned Scanned
	// End follows the last offset that the partition's backup had, whatever the period was.
	End int64
	// Read describes the records that all groups have read, and Unread the others.
	Read, Unread  storedStats
	HasNewOffsets bool `json:",omitempty"`
	// Groups has the groups that the run has warned of, without their offsets.
	Groups []Group `json:",omitempty"`
	// IsFinished reports whether a run has found the whole topic complete. Clients may have written to it since.
	IsFinished bool `json:",omitempty"`
}

// selection identifies the records that a partition of a target gets.
type selection struct {
	TargetID, SourceID string
	SinceMs, UntilMs   int64 `json:",omitempty"`
	IncludesDeleted    bool  `json:",omitempty"`
}

// Origin describes the run that has written a partition, and what it has seen of the backup.
type Origin struct {
	// Shards is the number of shards, or 0 if the run was none.
	Shards int `json:",omitempty"`
	// Moment is the time from which the groups repeat their work, and GroupsTime that of their oldest snapshot. Either may be zero.
	Moment, GroupsTime time.Time `json:",omitzero"`
	// UnknownGroups is the reason why the offsets of some groups are unknown, or empty.
	UnknownGroups string `json:",omitempty"`
	// StaleTime is the end of the partition's backup if that is stale, or else zero.
	StaleTime time.Time `json:",omitzero"`
	// IsCut reports whether the receipt lacks some of the run's warnings, because it has no room for them.
	IsCut bool `json:",omitempty"`
}

// storedStats is the form of stats in a receipt. A timestamp can exceed the years of RFC 3339.
type storedStats struct {
	Records, Bytes, MaxBytes, WithoutKey int64 `json:",omitempty"`
	OldestMs, NewestMs                   int64
}

func (s stats) stored() storedStats {
	return storedStats{s.records, s.bytes, s.maxBytes, s.withoutKey, s.oldest.UnixMilli(), s.newest.UnixMilli()}
}

func (s storedStats) stats() stats {
	return stats{
		records: s.Records, bytes: s.Bytes, maxBytes: s.MaxBytes, withoutKey: s.WithoutKey,
		oldest: time.UnixMilli(s.OldestMs), newest: time.UnixMilli(s.NewestMs),
	}
}

func (o *output) selection() selection {
	p := o.sources[0]
	s := selection{TargetID: o.target.currentID().String(), SourceID: p.log.TopicID.String(), IncludesDeleted: o.target.Original.IncludesDeleted}
	if !p.period.Since.IsZero() {
		s.SinceMs = p.period.Since.UnixMilli()
	}
	if !p.period.Until.IsZero() {
		s.UntilMs = p.period.Until.UnixMilli()
	}
	return s
}

// newReceipt returns the receipt of an output that has all of its records.
func (o *output) newReceipt(origin Origin) *receipt {
	p := o.sources[0]
	r := &receipt{
		Selection: o.selection(), Origin: origin, Scanned: p.result, End: p.indexedEnd,
		Read: p.committed[0].stored(), Unread: sumOf(p.committed[1:]).stored(), HasNewOffsets: o.hasNewOffsets(),
	}
	r.Scanned.Topic = ""
	for _, group := range o.target.Groups {
		if group.MaySkipRecords() || group.State == GroupDiffers || group.DropsMetadata || group.HasOmittedRecords {
			r.Groups = append(r.Groups, *group)
			r.Groups[len(r.Groups)-1].Offsets = nil
		}
	}
	return r
}

// hasFailed reports whether the run has had a reason for exit code 3 in the partition.
func (r *receipt) hasFailed() bool {
	return !r.Scanned.IsComplete() || r.Scanned.HasSupersededCommits() || r.Origin.UnknownGroups != "" || !r.Origin.StaleTime.IsZero() ||
		slices.ContainsFunc(r.Groups, func(g Group) bool { return g.MaySkipRecords() })
}

// encode shortens the receipt's lists until it fits. A failure stays one.
func (r receipt) encode() (string, error) {
	hasFailed := r.hasFailed()
	for {
		encoded, err := json.Marshal(r)
		s := &r.Scanned
		isShortest := len(s.Missing)+len(s.Superseded)+len(s.Unconfirmed)+len(s.OpenTransactions)+len(r.Groups) == 0
		if err != nil || len(encoded) <= maxReceiptBytes || isShortest {
			return string(encoded), err
		}
		s.Missing, s.Superseded, s.Unconfirmed = firstHalf(s.Missing), firstHalf(s.Superseded), firstHalf(s.Unconfirmed)
		s.OpenTransactions, r.Groups = firstHalf(s.OpenTransactions), firstHalf(r.Groups)
		r.Origin.IsCut = true
		if hasFailed && s.Doubt == "" {
			s.Doubt = "the run that has written it has reported a failure, and only its output has all details"
		}
	}
}

func firstHalf[S ~[]E, E any](list S) S { return list[:len(list)/2] }

// adopt makes the steps use a receipt instead of the output's records.
func (o *output) adopt(r *receipt) {
	p := o.sources[0]
	p.receipt, p.result = r, r.Scanned
	p.result.Topic = p.log.Topic
	p.marks, p.committed = nil, []stats{r.Read.stats(), r.Unread.stats()}
	o.resumed = r.Scanned.Records
}

func (o *output) receipt() *receipt { return o.sources[0].receipt }

// Origins returns the origin of each partition whose receipt the replay uses.
func (t *Target) Origins() map[int32]Origin {
	origins := map[int32]Origin{}
	for id, o := range t.outputs {
		if r := o.receipt(); r != nil {
			origins[id] = r.Origin
		}
	}
	return origins
}

// LacksReceipts returns the other partitions, in ascending order.
func (t *Target) LacksReceipts() []int32 {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(t.outputs)), func(id int32) bool { return t.outputs[id].receipt() != nil })
}

// addNotedGroups adds what the receipts have about the groups to t.Groups.
func (t *Target) addNotedGroups() {
	for _, id := range slices.Sorted(maps.Keys(t.outputs)) {
		r := t.outputs[id].receipt()
		if r == nil {
			continue
		}
		for _, noted := range r.Groups {
			i := slices.IndexFunc(t.Groups, func(g *Group) bool { return g.Name == noted.Name && g.IsShare == noted.IsShare })
			if i < 0 {
				i, t.Groups = len(t.Groups), append(t.Groups, &Group{Name: noted.Name, IsShare: noted.IsShare, State: GroupSet})
			}
			group := t.Groups[i]
			group.DropsMetadata = group.DropsMetadata || noted.DropsMetadata
			group.HasOmittedRecords = group.HasOmittedRecords || noted.HasOmittedRecords
			if noted.MaySkipRecords() || (noted.State == GroupDiffers && group.State == GroupSet && len(group.Offsets) == 0) {
				group.State, group.Error = noted.State, noted.Error
			}
		}
	}
}

// checkReceipts removes the partitions with a receipt from a target's log end offsets. Each must end where its receipt says, because
// nothing fences a shard that wakes up beside its replacement. Once the topic is finished, it may be longer, and have more partitions.
func (t *Target) checkReceipts(ends map[int32]int64) error {
	isFinished := true
	for _, id := range slices.Sorted(maps.Keys(t.outputs)) {
		r := t.outputs[id].receipt()
		isFinished = isFinished && r != nil && r.IsFinished
		if r == nil {
			continue
		}
		if ends[id] < r.Scanned.Records || (ends[id] > r.Scanned.Records && !r.IsFinished) {
			return refusalf("%s-%d ends at offset %d, but its shard has written %d records: stop the other writer, "+
				"delete the topic, and replay it again", t.Name, id, ends[id], r.Scanned.Records)
		}
		delete(ends, id)
	}
	if isFinished {
		clear(ends)
	}
	return nil
}
