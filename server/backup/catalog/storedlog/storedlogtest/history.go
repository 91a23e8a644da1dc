// Package storedlogtest simulates a partition with elections, truncation, retention and uploads.
package storedlogtest

import (
	"math/rand/v2"
	"slices"

	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
)

// Batch is a simulated record batch. ID stands for its content.
type Batch struct {
	First, Last int64
	Epoch       int32
	ID          uint32
}

// replica is one broker's log. It also keeps the batches below the log start offset.
type replica struct {
	batches  []Batch
	epochs   []storedlog.Epoch
	logStart int64
	// leaderEpoch is the epoch in which the broker acts as leader, possibly a stale one, or -1.
	leaderEpoch int32
}

func (r *replica) end() int64 {
	if len(r.batches) == 0 {
		return 0
	}
	return r.batches[len(r.batches)-1].Last + 1
}

// History is a simulated partition and its uploads.
type History struct {
	random   *rand.Rand
	replicas [3]replica
	epoch    int32
	leader   int
	ids      uint32

	// logs holds the final log of each epoch's leader.
	logs map[int32][]Batch

	// Sections lists the uploads. Each has a distinct Leader, which is the key of its batches in Content.
	Sections []storedlog.Section
	Content  map[*storedlog.Leader][]Batch
}

// New returns a history that begins with an election.
func New(random *rand.Rand) *History {
	h := &History{random: random, Content: map[*storedlog.Leader][]Batch{}, logs: map[int32][]Batch{}}
	for i := range h.replicas {
		h.replicas[i].leaderEpoch = -1
	}
	h.elect()
	return h
}

// Last returns the log of the latest leader that uploaded a section.
func (h *History) Last() []Batch {
	last := slices.MaxFunc(h.Sections, func(a, b storedlog.Section) int { return int(a.Leader.Epoch - b.Leader.Epoch) })
	return h.logs[last.Leader.Epoch]
}

// Stored returns the uploaded batches of Last that end at or after from.
func (h *History) Stored(from int64) []Batch {
	stored := map[Batch]bool{}
	for _, batches := range h.Content {
		for _, b := range batches {
			stored[b] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(h.Last()), func(b Batch) bool { return b.Last < from || !stored[b] })
}

// Step applies one random event.
func (h *History) Step() {
	r := &h.replicas[h.random.IntN(3)]
	switch n := h.random.IntN(20); {
	case n == 0:
		h.elect()
	case n < 6:
		h.follow(r)
	case r.leaderEpoch < 0:
	case n == 6: // DeleteRecords, possibly in the middle of a batch.
		r.logStart += h.random.Int64N(r.end() - r.logStart + 1)
		if r.epochs[0].Start < r.logStart {
			i := len(r.epochs) - 1
			for r.epochs[i].Start > r.logStart {
				i--
			}
			r.epochs = slices.Clone(r.epochs[i:])
			r.epochs[0].Start = r.logStart
		}
	case n < 13:
		h.ids++
		first := r.end()
		r.batches = append(r.batches, Batch{first, first + h.random.Int64N(3), r.leaderEpoch, h.ids})
		h.logs[r.leaderEpoch] = slices.Clone(r.batches)
	default:
		h.upload(r)
	}
}

// elect makes a random replica the leader. The election may be unclean.
func (h *History) elect() {
	h.leader = h.random.IntN(3)
	h.epoch += 1 + h.random.Int32N(2)
	r := &h.replicas[h.leader]
	r.leaderEpoch = h.epoch
	r.assign(storedlog.Epoch{Epoch: h.epoch, Start: r.end()})
	h.logs[h.epoch] = slices.Clone(r.batches)
}

// assign starts an epoch and drops empty ones, like Kafka's LeaderEpochFileCache.
func (r *replica) assign(e storedlog.Epoch) {
	r.epochs = slices.DeleteFunc(slices.Clone(r.epochs), func(o storedlog.Epoch) bool { return o.Start >= e.Start })
	r.epochs = append(r.epochs, e)
}

// follow truncates a replica's divergent suffix and replicates part of the leader's log.
func (h *History) follow(r *replica) {
	leader := &h.replicas[h.leader]
	if r == leader {
		return
	}
	r.leaderEpoch = -1
	same := 0
	for same < min(len(r.batches), len(leader.batches)) && r.batches[same] == leader.batches[same] {
		same++
	}
	to := same + h.random.IntN(len(leader.batches)-same+1)
	r.batches = slices.Clone(leader.batches[:to])
	r.logStart = min(leader.logStart, r.end())
	r.epochs = nil
	for _, e := range leader.epochs {
		if e.Start < r.end() {
			r.epochs = append(r.epochs, e)
		}
	}
}

// upload stores a random run of a leader's batches within one epoch.
func (h *History) upload(r *replica) {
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
	batches := r.batches[from:to]
	leader := &storedlog.Leader{Epoch: r.leaderEpoch, Epochs: slices.Clone(r.epochs), LogStart: r.logStart}
	if leader.Epochs[0].Start > batches[0].First { // The agent makes the same adjustment.
		leader.Epochs[0].Start = batches[0].First
	}
	s := storedlog.Section{First: batches[0].First, Last: batches[len(batches)-1].Last, Leader: leader}
	for _, b := range batches {
		s.Length++
		s.CRC32C = s.CRC32C*31 + b.ID
	}
	h.Content[leader] = slices.Clone(batches)
	h.Sections = append(h.Sections, s)
}
