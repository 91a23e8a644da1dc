package fork_test

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/internal/sim"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/backup/fork"
)

// The tests run the real Detector in a model of Kafka, the agent and the daemon's loops, in steps of a second.

// world is the bucket that all clusters of a seed share.
type world struct {
	random *rand.Rand
	bucket map[int32]*framev1.Mark
	// partitions is the number of batches that a broker's start adds to the metadata log.
	partitions int
}

type cluster struct {
	log     []*framev1.Mark
	epoch   int32
	skew    time.Duration
	brokers []*broker
}

type broker struct {
	id int32
	// process is nil while the broker is down. logStart is negative for an empty disk.
	process                        *walbridgev1.BrokerProcess
	logStart, applied              int64
	forkedFrom                     []string
	asked                          []int64
	downFor, lagFor, daemonDownFor int

	daemon             *fork.Detector
	hasRead, isWorking bool
	writtenAt          time.Time
	writtenEpoch       int32
	// waited counts the seconds in which the broker was running and current, and its daemon has rejected uploads.
	waited int
}

func newWorld(seed uint64) (*world, *cluster) {
	w := &world{random: rand.New(rand.NewPCG(seed, 1)), bucket: map[int32]*framev1.Mark{}}
	w.partitions = []int{1, 1000}[w.random.IntN(2)]
	c := &cluster{epoch: 1}
	for id := range 1 + w.random.Int32N(4) {
		c.brokers = append(c.brokers, &broker{id: id, downFor: w.random.IntN(60)})
	}
	w.run(130+w.random.IntN(60), c)
	return w, c
}

func (w *world) run(seconds int, clusters ...*cluster) {
	for range seconds {
		for _, c := range clusters {
			w.grow(c, 2)
			for _, b := range c.brokers {
				w.stepBroker(c, b)
				w.stepDaemon(c, b)
			}
		}
		time.Sleep(time.Second)
	}
}

func (w *world) grow(c *cluster, batches int) {
	for range batches {
		c.log = append(c.log, &framev1.Mark{
			Offset: int64(len(c.log)), Epoch: c.epoch, AppendTimeMs: time.Now().Add(c.skew).UnixMilli(), Crc: w.random.Uint32(),
		})
	}
}

func (b *broker) stop(seconds int) {
	b.process, b.asked, b.downFor, b.lagFor, b.waited = nil, nil, seconds, 0, 0
}

func (w *world) stepBroker(c *cluster, b *broker) {
	b.downFor--
	b.lagFor--
	if b.downFor < 0 && b.process == nil {
		if b.logStart < 0 { // It fetches the controller's last snapshot, which may be brand new.
			b.logStart = max(0, int64(len(c.log))-w.random.Int64N(400))
		}
		w.grow(c, w.partitions)
		b.process = &walbridgev1.BrokerProcess{Id: fmt.Append(nil, w.random.Uint64()), BrokerEpoch: new(int64(len(c.log)))}
		w.grow(c, w.partitions+1)
		b.lagFor = -1
	}
	if b.process != nil && b.lagFor < 0 {
		b.applied = int64(len(c.log) - 1)
	}
}

func (w *world) stepDaemon(c *cluster, b *broker) {
	b.daemonDownFor--
	if b.daemonDownFor >= 0 {
		b.daemon, b.waited = nil, 0
		return
	}
	if b.daemon == nil {
		b.daemon = fork.NewDetector("c", b.id, []string{"s3://bucket"}, slog.New(slog.DiscardHandler))
		b.hasRead, b.isWorking, b.writtenAt = false, false, time.Time{}
	}
	if !b.isWorking && (!b.hasRead || b.daemon.IsReadDue()) {
		b.daemon.Confirm(w.bucket, nil)
		b.hasRead = true
	}
	if b.process == nil {
		return
	}
	answer := b.daemon.Observe(b.report(c))
	b.asked, b.forkedFrom = answer.MarkOffsets, append(answer.ForkedFrom, b.forkedFrom...)
	b.isWorking = b.isWorking || answer.AcceptsPins

	mark := b.daemon.Mark()
	isDue := time.Since(b.writtenAt) >= time.Minute || mark.GetEpoch() != b.writtenEpoch
	if b.isWorking && isDue && b.daemon.Confirm(w.bucket, mark) {
		w.bucket[b.id], b.writtenAt, b.writtenEpoch = mark, time.Now(), mark.GetEpoch()
	}
	if b.isUploading() {
		b.waited = 0
	} else if b.lagFor < 0 {
		b.waited++
	}
}

func (b *broker) report(c *cluster) *walbridgev1.BrokerProcess {
	read := func(offset int64) *framev1.Mark {
		if offset < b.logStart {
			return &framev1.Mark{Offset: offset}
		}
		return c.log[offset]
	}
	report := &walbridgev1.BrokerProcess{
		Id: b.process.GetId(), BrokerEpoch: b.process.BrokerEpoch, ForkedFrom: b.forkedFrom, ReadsMarks: true, Applied: read(b.applied),
	}
	for _, offset := range b.asked {
		if offset <= b.applied {
			report.Found = append(report.Found, read(offset))
		}
	}
	return report
}

func (b *broker) isUploading() bool {
	return b.process != nil && b.daemon != nil && b.daemon.Status().Verdict == fork.Continues
}

func TestOneHistoryIsNeverRefused(t *testing.T) {
	sim.Run(t, sim.Size(10, 300), func(t *testing.T, seed uint64) {
		w, c := newWorld(seed)
		for range 1500 {
			b := c.brokers[w.random.IntN(len(c.brokers))]
			switch w.random.IntN(500) {
			case 0:
				b.stop(w.random.IntN(100))
			case 1:
				b.stop(w.random.IntN(100))
				b.logStart = -1
			case 2, 3, 4:
				b.daemonDownFor = 1 + w.random.IntN(2)*w.random.IntN(200)
			case 5:
				c.epoch++
				c.skew = time.Duration(w.random.IntN(48)-24) * time.Hour
			case 6:
				b.lagFor = w.random.IntN(300)
			case 7:
				b.logStart = max(b.logStart, b.applied-w.random.Int64N(50))
			case 8:
				c.epoch++
				for _, each := range c.brokers {
					each.stop(w.random.IntN(30))
					each.daemonDownFor = 1 + w.random.IntN(30)
				}
			}
			w.run(1, c)
			for _, each := range c.brokers {
				require.Empty(t, each.forkedFrom, "broker %d", each.id)
				require.Less(t, each.waited, 200, "broker %d", each.id)
			}
		}
	})
}

func TestRollingRestartDoesNotWait(t *testing.T) {
	sim.Run(t, sim.Size(10, 300), func(t *testing.T, seed uint64) {
		w, c := newWorld(seed)
		c.brokers = append(c.brokers, &broker{id: 9})
		w.run(5, c)
		for _, b := range c.brokers {
			c.epoch += w.random.Int32N(2) // The node may be the active controller.
			b.stop(10)
			b.daemonDownFor = 8
			w.run(15, c)
			require.True(t, b.isUploading(), "broker %d waits for %s", b.id, b.daemon.Status().WaitReason)
		}
	})
}

func TestNoForkFromDisksUploads(t *testing.T) {
	sim.Run(t, sim.Size(40, 300), func(t *testing.T, seed uint64) {
		w, original := newWorld(seed)
		clone := &cluster{log: slices.Clone(original.log), epoch: original.epoch + 1}
		hasOtherIDs := w.random.IntN(2) == 0
		for _, b := range original.brokers {
			copied := &broker{id: b.id, logStart: b.logStart, downFor: 3 + w.random.IntN(10)}
			if hasOtherIDs { // It starts at the controllers' last snapshot, from before the fork.
				copied.id, copied.logStart = b.id+10, int64(len(clone.log))-w.random.Int64N(100)
			}
			clone.brokers = append(clone.brokers, copied)
		}
		original.epoch += w.random.Int32N(2) // Both histories may elect the same epoch.
		running := []*cluster{original, clone}
		age := []int{0, 10, 70, 600}[w.random.IntN(4)]
		w.run(age, original)
		if age > 60 && w.random.IntN(2) == 0 { // Only then do the pins show the fork without a running original.
			running = running[1:]
		}

		for range 1000 {
			w.run(1, running...)
			require.False(t, slices.ContainsFunc(clone.brokers, (*broker).isUploading))
			require.Empty(t, slices.DeleteFunc(slices.Clone(original.brokers), (*broker).isUploading), "the original has stopped")
		}
		for _, b := range clone.brokers {
			require.True(t, b.daemon.Status().NeedsNewPrefix, "broker %d waits for %s", b.id, b.daemon.Status().WaitReason)
		}
		for _, mark := range w.bucket {
			require.Same(t, original.log[mark.GetOffset()], mark)
		}
	})
}
