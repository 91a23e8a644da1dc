// Package storedlogtest makes up what happens to a partition while its leaders store its log: elections, truncation, retention.
package storedlogtest

import (
	"math/rand/v2"
	"slices"

	"github.com/walbridge/walbridge/server/catalog/storedlog"
)

// Batch is a record batch of the model. Its ID is what its bytes are.
type Batch struct {
	First, Last int64
	Epoch       int32
	ID          uint32
}

// replica is a broker's copy of the partition's log. It has all batches that were ever before the log start, too.
type replica struct {
	batches  []Batch
	lineage  []storedlog.Epoch
	logStart int64
	// leads is the epoch in which the broker takes itself for the leader, or -1: a deposed one may not know yet.
	leads int32
}

func (r *replica) end() int64 {
	if len(r.batches) == 0 {
		return 0
	}
	return r.batches[len(r.batches)-1].Last + 1
}

// History is a partition's, with what was stored of it.
type History struct {
	random   *rand.Rand
	replicas [3]replica
	epoch    int32
	leader   int
	ids      uint32

	// logs are what the leader of each epoch had in the end.
	logs map[int32][]Batch

	// Sections are what was stored, and Content their batches. Each has a leader of its own.
	Sections []storedlog.Section
	Content  map[*storedlog.Leader][]Batch
}

// New returns a history that begins with an election.
func New(random *rand.Rand) *History {
	h := &History{random: random, Content: map[*storedlog.Leader][]Batch{}, logs: map[int32][]Batch{}}
	for i := range h.replicas {
		h.replicas[i].leads = -1
	}
	h.elect()
	return h
}

// Last is the log of the last leader that stored something.
func (h *History) Last() []Batch {
	last := slices.MaxFunc(h.Sections, func(a, b storedlog.Section) int { return int(a.Leader.Epoch - b.Leader.Epoch) })
	return h.logs[last.Leader.Epoch]
}

// Stored returns the batches of that log that end at an offset or after it, and were stored.
func (h *History) Stored(from int64) []Batch {
	stored := map[Batch]bool{}
	for _, of := range h.Content {
		for _, b := range of {
			stored[b] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(h.Last()), func(b Batch) bool { return b.Last < from || !stored[b] })
}

// Step has something happen to the partition.
func (h *History) Step() {
	r := &h.replicas[h.random.IntN(3)]
	switch n := h.random.IntN(20); {
	case n == 0:
		h.elect()
	case n < 6:
		h.follow(r)
	case r.leads < 0:
	case n == 6: // Records are deleted, if need be from the middle of a batch.
		r.logStart += h.random.Int64N(r.end() - r.logStart + 1)
		if r.lineage[0].Start < r.logStart {
			i := len(r.lineage) - 1
			for r.lineage[i].Start > r.logStart {
				i--
			}
			r.lineage = slices.Clone(r.lineage[i:])
			r.lineage[0].Start = r.logStart
		}
	case n < 13:
		h.ids++
		first := r.end()
		r.batches = append(r.batches, Batch{first, first + h.random.Int64N(3), r.leads, h.ids})
		h.logs[r.leads] = slices.Clone(r.batches)
	default:
		h.store(r)
	}
}

// elect has any replica lead, in sync or not.
func (h *History) elect() {
	h.leader = h.random.IntN(3)
	h.epoch += 1 + h.random.Int32N(2)
	r := &h.replicas[h.leader]
	r.leads = h.epoch
	r.assign(storedlog.Epoch{Epoch: h.epoch, Start: r.end()})
	h.logs[h.epoch] = slices.Clone(r.batches)
}

// assign begins an epoch, as Kafka's LeaderEpochFileCache does. One without records goes.
func (r *replica) assign(e storedlog.Epoch) {
	r.lineage = slices.DeleteFunc(slices.Clone(r.lineage), func(o storedlog.Epoch) bool { return o.Start >= e.Start })
	r.lineage = append(r.lineage, e)
}

// follow has a replica truncate what the leader does not have, and fetch some of what it has.
func (h *History) follow(r *replica) {
	leader := &h.replicas[h.leader]
	if r == leader {
		return
	}
	r.leads = -1
	same := 0
	for same < min(len(r.batches), len(leader.batches)) && r.batches[same] == leader.batches[same] {
		same++
	}
	to := same + h.random.IntN(len(leader.batches)-same+1)
	r.batches = slices.Clone(leader.batches[:to])
	r.logStart = min(leader.logStart, r.end())
	r.lineage = nil
	for _, e := range leader.lineage {
		if e.Start < r.end() {
			r.lineage = append(r.lineage, e)
		}
	}
}

// store stores some batches of one epoch that a leader has, new or old.
func (h *History) store(r *replica) {
	from, _ := slices.BinarySearchFunc(r.batches, r.logStart, func(b Batch, at int64) int {
		if b.Last < at {
			return -1
		}
		return 1
	})
	if from == len(r.batches) {
		return
	}
	from += h.random.IntN(len(r.batches) - from)
	to := from + 1
	for to < len(r.batches) && r.batches[to].Epoch == r.batches[from].Epoch && h.random.IntN(3) > 0 {
		to++
	}
	of := r.batches[from:to]
	leader := &storedlog.Leader{Epoch: r.leads, Epochs: slices.Clone(r.lineage), LogStart: r.logStart}
	if leader.Epochs[0].Start > of[0].First { // As the agent says it.
		leader.Epochs[0].Start = of[0].First
	}
	s := storedlog.Section{First: of[0].First, Last: of[len(of)-1].Last, Leader: leader}
	for _, b := range of {
		s.Length++
		s.CRC32C = s.CRC32C*31 + b.ID
	}
	h.Content[leader] = slices.Clone(of)
	h.Sections = append(h.Sections, s)
}

// Replica returns the log of one of three brokers, with its leader epochs and its start.
func (h *History) Replica(i int) (batches []Batch, lineage []storedlog.Epoch, start int64) {
	r := h.replicas[i]
	return r.batches, r.lineage, r.logStart
}
