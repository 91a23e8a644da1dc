package erase

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/internal/sim"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/backup/repair"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
)

// runCases runs each case in its own synctest bubble.
func runCases[Case any](t *testing.T, cases map[string]Case, run func(*testing.T, Case)) {
	for name, c := range cases {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { run(t, c) }) })
	}
}

func TestEraseADeletedTopic(t *testing.T) {
	runCases(t, map[string]bool{"with an archive": true, "without": false}, func(t *testing.T, hasArchive bool) {
		w := newWorld(t, hasArchive)
		w.putWindows(3, nil)
		w.deleteTopics()
		before := w.objects()
		dryRun := w.newCommand(unwrapped)
		dryRun.DryRun = true
		require.NoError(t, dryRun.run(t.Context()))
		require.Equal(t, []Round{{Number: 1, Listed: 3, Searched: 3, WithRecords: 3}}, dryRun.rounds)
		require.Equal(t, before, w.objects())

		c := w.newCommand(unwrapped)
		require.NoError(t, c.run(t.Context()))
		require.Len(t, c.rounds, 3)
		w.requireErased(3)
		_, store := w.stores(unwrapped)
		listed, err := catalog.ListWindow(t.Context(), store, firstWindow.Dir(cluster))
		require.NoError(t, err)
		summary, err := listed.Summarize(t.Context(), store)
		require.NoError(t, err)
		require.True(t, summary.IsStored)
	})
}

// copier is a job of a daemon that copies the first window.
type copier struct {
	// prepare stores the window so that the job is due, and start starts the job.
	prepare func(*world)
	start   func(*world, wrapper)
	// delay is just below the job's timeout for a write.
	delay time.Duration
}

func startCollector(w *world, wrap wrapper) {
	w.startGC(catalogtest.Broker, []int32{catalogtest.Broker}, wrap, nil)
}

var copiers = map[string]copier{
	"archiving": {prepare: func(w *world) { w.putWindows(1, nil) }, start: startCollector, delay: 9 * time.Minute},
	"a merge": {start: startCollector, delay: 9 * time.Minute, prepare: func(w *world) {
		w.putWindows(1, nil)
		w.move(firstWindow, firstWindow)
	}},
	"a repair": {
		prepare: func(w *world) { w.putWindows(1, catalogtest.MissingFrom(2)) },
		start: func(w *world, wrap wrapper) {
			repairer := w.newRepairer(wrap)
			repairer.Submit(repair.Plan{Windows: []string{firstWindow.Dir(cluster)}, Unreachable: make([]bool, 3)})
			w.inBackground(repairer.Run)
		},
		delay: 50 * time.Second,
	},
	"a rebuild": {
		prepare: func(w *world) { w.putWindows(1, catalogtest.MissingFrom(2)) },
		start:   func(w *world, wrap wrapper) { w.inBackground(w.newRepairer(wrap).RunRebuilds) },
		delay:   50 * time.Second,
	},
}

// duringCopy returns a command whose first delete waits until the copier has read the source. The copy arrives after that delete.
func (w *world) duringCopy(c copier) *command {
	hasRead := make(chan struct{})
	slowCopy := hookedBucket{beforeCopy: sync.OnceFunc(func() {
		close(hasRead)
		time.Sleep(c.delay)
	})}
	return w.newCommand(hookedBucket{beforeDelete: sync.OnceFunc(func() {
		c.start(w, slowCopy.wrap)
		select {
		case <-hasRead:
		case <-time.After(writeTimeout):
			w.t.Error("the daemon copies nothing")
		}
	})}.wrap)
}

func hasRewritten(r Round) bool { return r.Rewritten > 0 }

func TestCopyArrivesAfterItsSourceIsDeleted(t *testing.T) {
	runCases(t, copiers, func(t *testing.T, c copier) {
		w := newWorld(t, true)
		c.prepare(w)
		w.deleteTopics()
		command := w.duringCopy(c)
		require.NoError(t, command.run(t.Context()))
		w.requireErased(1)
		nextRound := command.rounds[slices.IndexFunc(command.rounds, hasRewritten)+1]
		require.Positive(t, nextRound.WithRecords, "the copy has not brought the records back")
	})
}

// The rerun's first round finds nothing, because the copy has not arrived yet.
func TestRerunAfterTheLastDelete(t *testing.T) {
	runCases(t, copiers, func(t *testing.T, c copier) {
		w := newWorld(t, true)
		c.prepare(w)
		w.deleteTopics()
		ctx, kill := context.WithCancel(t.Context())
		defer kill()
		killed := w.duringCopy(c)
		killed.afterRound = func(r Round) {
			if hasRewritten(r) {
				kill()
			}
		}
		require.ErrorIs(t, killed.run(ctx), context.Canceled)

		rerun := w.newCommand(unwrapped)
		require.NoError(t, rerun.run(t.Context()))
		w.requireErased(1)
		require.True(t, rerun.rounds[0].HasFoundNothing())
	})
}

// Another run deletes the window just before this run's second round, while a daemon copies it.
func TestAnotherRunDeletesWhatTheFirstRoundHasLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, true)
		w.putWindows(1, nil)
		w.deleteTopics()
		time.AfterFunc(MinPause, func() {
			listed, err := catalog.ListWindow(t.Context(), w.Quorum(), firstWindow.Dir(cluster))
			assert.NoError(t, err)
			for _, b := range w.Buckets {
				_, err := b.Delete(t.Context(), listed.Names())
				assert.NoError(t, err)
			}
		})
		time.AfterFunc(MinPause+9*time.Minute, func() { w.putWindows(1, nil) })
		require.NoError(t, w.erase())
		w.requireErased(1)
	})
}

// An earlier run has deleted the window. A repair then crashes while it copies an object back, which is no upload in progress.
func TestTornCopyArrivesDuringThePause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, true)
		w.deleteTopics()
		time.AfterFunc(time.Minute, func() {
			w.PutFrame(func(_ int, object []byte) []byte { return object[:len(object)-1] }, w.record(secret, 0), w.record(kept, 0))
		})
		require.NoError(t, w.erase())
		require.Empty(t, w.grep(secret))
	})
}

// Each time that the round is about to list the window with the records, GC has just moved them on.
func TestRecordsMoveDuringARound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, true)
		w.putWindows(1, nil)
		w.deleteTopics()
		hour, _ := firstWindow.Parent()
		day, _ := hour.Parent()
		moves := map[string]func(){
			firstWindow.Dir(cluster): sync.OnceFunc(func() { w.move(firstWindow, hour) }),
			hour.Dir(cluster):        sync.OnceFunc(func() { w.move(hour, day) }),
		}
		c := w.newCommand(hookedBucket{beforeList: func(dir string) {
			if move := moves[dir]; move != nil {
				move()
			}
		}}.wrap)
		require.NoError(t, c.run(t.Context()))
		require.Equal(t, Round{Number: 1, Listed: 3, Searched: 3, WithRecords: 1, Rewritten: 1}, c.rounds[0])
		w.requireErased(1)
	})
}

// openObject creates an object in all zonal buckets, and returns a function that appends a frame to it.
func (w *world) openObject(opened time.Time) (upload func(content []byte)) {
	id := frame.ObjectID{Broker: w.Broker, Incarnation: w.Incarnation, ULID: ulid.MustNew(ulid.Timestamp(opened), ulid.DefaultEntropy())}
	var writers []backends.Writer
	for _, b := range w.Buckets {
		writer, err := b.Create(context.Background(), id.Name(cluster))
		assert.NoError(w.t, err)
		writers = append(writers, writer)
	}
	return func(content []byte) {
		for _, writer := range writers {
			assert.NoError(w.t, writer.Append(context.Background(), content, backends.Checksum(content)), "an open object was deleted")
		}
	}
}

// The window has an open object during the first round, and another one, of a daemon whose clock is behind, during the second.
func TestUploadsBetweenRoundsAreNotLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, true)
		w.putWindows(1, nil)
		w.deleteTopics()
		upload := w.openObject(catalogtest.Window)
		c := w.newCommand(unwrapped)
		c.afterRound = func(r Round) {
			if r.Number <= 2 {
				offset := int64(r.Number)
				upload(w.encode(w.record(kept, offset), w.record(undone, offset)))
			}
			if r.Number == 1 {
				upload = w.openObject(catalogtest.Window)
			}
		}
		require.NoError(t, c.run(t.Context()))
		w.requireErased(3)
	})
}

// A busy broker is always in the middle of an append.
func TestUploadInProgressDoesNotPreventASuccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, true)
		w.putWindows(1, nil)
		w.deleteTopics()
		var next int64
		var finishUpload func()
		beginUpload := func() {
			next++
			upload := w.openObject(time.Now().Add(time.Minute))
			content := w.encode(w.record(kept, next), w.record(undone, next))
			upload(content[:len(content)/2])
			finishUpload = func() { upload(content[len(content)/2:]) }
		}
		beginUpload()
		c := w.newCommand(unwrapped)
		c.afterRound = func(Round) {
			finishUpload()
			beginUpload()
		}
		require.NoError(t, c.run(t.Context()))
		finishUpload()
		w.requireErased(next + 1)
	})
}

// A window that has begun after the request is still being written in two rounds, because the pause is short.
func TestWindowThatKeepsGrowingDoesNotPreventASuccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, true)
		w.deleteTopics()
		upload := w.openObject(time.Now().Add(time.Minute))
		content := w.encode(w.record(kept, 0))
		upload(content[:1])
		c := w.newCommand(unwrapped)
		c.afterRound = func(r Round) { upload(content[r.Number : r.Number+1]) }
		require.NoError(t, c.run(t.Context()))
	})
}

func TestNothingIsDeletedWithoutBothWitnesses(t *testing.T) {
	type test struct {
		prepare func(*world, *command)
		want    string
	}
	runCases(t, map[string]test{
		"a clone has deleted the topic": {func(w *world, _ *command) { w.setKafka(Topic{}) }, "they retain offset"},
		"a clone has deleted records": {
			func(w *world, _ *command) { w.setKafka(Topic{secret.id, []int64{2}}) }, "they retain offset",
		},
		"Kafka has the topic again": {func(w *world, _ *command) { w.pinDeletion(secret) }, "they list secret as deleted, but Kafka has it"},
		"Kafka has some offsets again": {func(w *world, _ *command) {
			w.deleteRecords(1)
			w.pinLogStart(3)
		}, "they start secret-0 at offset 3, but Kafka starts it at 1"},
		"another cluster ID": {func(w *world, c *command) {
			w.deleteTopics()
			c.ClusterID = "other"
		}, "the bucket of zone a has no backup of the cluster other"},
		"one bucket is not the daemons'": {func(w *world, c *command) {
			w.deleteTopics()
			c.Zones[1].Bucket = mem.New(mem.Options{})
		}, "the bucket of zone b has no backup"},
		"the archive is down": {func(w *world, c *command) {
			w.deleteTopics()
			outage := faulty.NewPlan(1)
			outage.Outage(faulty.Faults{Fail: 1})
			c.Archive.Bucket = faulty.Wrap(w.archive, outage)
		}, "an erasure requires all buckets: zone archive"},
	}, func(t *testing.T, test test) {
		w := newWorld(t, true)
		w.putWindows(3, nil)
		w.move(firstWindow, firstWindow)
		c := w.newCommand(unwrapped)
		test.prepare(w, c)
		before := w.objects()
		start := time.Now()
		require.ErrorContains(t, c.run(t.Context()), test.want)
		require.LessOrEqual(t, time.Since(start), agreementTimeout)
		require.Equal(t, before, w.objects())
	})
}

func TestPinsMayTakeTwoMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, true)
		w.putWindows(2, nil)
		w.setKafka(Topic{})
		time.AfterFunc(agreementTimeout-time.Second, w.deleteTopics)
		require.NoError(t, w.erase())
		w.requireErased(2)
	})
}

// An earlier topic of the name was deleted while no agent ran, so its pin stays. Its windows have been deleted by hand.
func TestStalePinWithoutRecordsIsNoFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, true)
		w.putWindows(2, nil)
		w.changePins(func(set *framev1.PinSet) { set.Partitions = append(set.Partitions, recreated.pin()) })
		w.deleteTopics()
		require.NoError(t, w.erase())
		w.requireErased(2)
	})
}

func TestTopicIsRecreatedDuringTheRun(t *testing.T) {
	runCases(t, map[string]time.Duration{"before the pins are read": time.Second, "during a pause": 5 * time.Minute},
		func(t *testing.T, delay time.Duration) {
			w := newWorld(t, true)
			w.putWindows(2, nil)
			w.deleteTopics()
			time.AfterFunc(delay, func() {
				w.setKafka(Topic{recreated.id, []int64{1}})
				w.changePins(func(set *framev1.PinSet) {
					pin := recreated.pin()
					pin.LogStartOffset = 1
					set.Partitions = append(set.Partitions, pin)
				})
				w.PutFrame(nil, w.section(recreated, 0, 2, 1))
			})
			require.NoError(t, w.erase())
			w.requireErased(2)
			require.Equal(t, upTo(2), w.readable(recreated), "not even its deleted record was requested")
		})
}

// The pin of an older agent releases the tiered records, which Kafka still has.
func TestTieredRecordsStay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, true)
		w.putWindows(4, nil)
		w.deleteRecords(1)
		w.changePins(func(set *framev1.PinSet) { set.Partitions[0].FirstRequiredOffset = 3 })
		require.NoError(t, w.erase())
		require.Equal(t, []int64{1, 2, 3}, w.grep(secret))
	})
}

// staleSizes lists every data object with at most the given size, as GCS Rapid does after later appends.
type staleSizes struct {
	backends.Bucket
	size int64
}

func (b staleSizes) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	return func(yield func(backends.Object, error) bool) {
		for o, err := range b.Bucket.List(ctx, dir) {
			if isData(o.Name) {
				o.Size = min(o.Size, b.size)
			}
			if !yield(o, err) {
				return
			}
		}
	}
}

// storeSummary stores a summary under the name that fits the first window now.
func (w *world) storeSummary(summary *catalog.Summary) {
	listed, err := catalog.ListWindow(w.t.Context(), w.Quorum(), firstWindow.Dir(cluster))
	require.NoError(w.t, err)
	w.Put(0, listed.SummaryName(), summary.Marshal())
}

func (w *world) summarize() *catalog.Summary {
	listed, err := catalog.ListWindow(w.t.Context(), w.Quorum(), firstWindow.Dir(cluster))
	require.NoError(w.t, err)
	summary, err := listed.Summarize(w.t.Context(), w.Quorum())
	require.NoError(w.t, err)
	return summary
}

// In each case, readers find no record of secret, but a bucket has its bytes.
func TestHiddenRecordsAreErased(t *testing.T) {
	runCases(t, map[string]func(*world) wrapper{
		"a torn frame with a stale listed size": func(w *world) wrapper {
			whole, torn := w.encode(w.record(kept, 0), w.record(undone, 0)), w.encode(w.record(secret, 0), w.record(kept, 1))
			w.openObject(catalogtest.Window)(slices.Concat(whole, torn[:len(torn)-1]))
			return func(b backends.Bucket) backends.Bucket {
				if b == w.archive {
					return b
				}
				return staleSizes{b, int64(len(whole))}
			}
		},
		"a torn frame in one bucket": func(w *world) wrapper {
			torn := w.encode(w.record(secret, 0), w.record(kept, 1))
			w.PutFrame(func(zone int, object []byte) []byte {
				if zone == 2 {
					return append(object, torn[:len(torn)-1]...)
				}
				return object
			}, w.record(kept, 0), w.record(undone, 0))
			return unwrapped
		},
		"an object in one slow bucket": func(w *world) wrapper {
			w.PutFrame(nil, w.record(kept, 0), w.record(undone, 0))
			w.PutFrame(catalogtest.OnlyIn(2), w.record(secret, 0))
			slow := faulty.NewPlan(1)
			slow.Set(faulty.Faults{Latency: faulty.Constant(10 * time.Second)})
			return func(b backends.Bucket) backends.Bucket {
				if b == w.Buckets[2] {
					return faulty.Wrap(b, slow)
				}
				return b
			}
		},
		"a wrong summary": func(w *world) wrapper {
			w.PutFrame(nil, w.record(kept, 0), w.record(undone, 0))
			withoutSecret := w.summarize()
			w.PutFrame(nil, w.record(secret, 0))
			w.storeSummary(withoutSecret)
			return unwrapped
		},
	}, func(t *testing.T, prepare func(*world) wrapper) {
		w := newWorld(t, true)
		wrap := prepare(w)
		w.deleteTopics()
		require.NotEmpty(t, w.grep(secret))
		require.NoError(t, w.newCommand(wrap).run(t.Context()))
		w.requireErased(1)
	})
}

// The first window is damaged. The erasure must name it, leave it alone, and erase the other window.
func TestDamagedWindowFailsTheErasure(t *testing.T) {
	runCases(t, map[string]func([]byte){
		"a corrupt index":   func(object []byte) { object[40]++ },
		"a corrupt section": func(object []byte) { object[bytes.Index(object, []byte(kept.label))-1]++ },
		"it reads as zeros": func(object []byte) { clear(object) },
	}, func(t *testing.T, damage func([]byte)) {
		w := newWorld(t, true)
		w.putWindows(2, nil)
		w.storeSummary(w.summarize())
		listed, err := catalog.ListWindow(t.Context(), w.Quorum(), firstWindow.Dir(cluster))
		require.NoError(t, err)
		name := listed.Objects[0].Name
		damaged := w.objects()["0 "+name]
		damage(damaged)
		for zone, b := range w.Buckets {
			_, err = b.Delete(t.Context(), []string{name})
			require.NoError(t, err)
			w.Put(zone, name, damaged)
		}
		w.deleteTopics()

		err = w.erase()
		require.ErrorIs(t, err, backends.ErrChecksum)
		require.ErrorContains(t, err, firstWindow.Dir(cluster))
		require.Equal(t, damaged, w.objects()["2 "+name])
		require.NotContains(t, w.grep(secret), int64(1))
		require.Contains(t, w.readTopics(), secret.id, "only a success stores a marker")
	})
}

// A bucket that refuses deletes must not fill up with copies.
func TestRefusedDeleteEndsTheRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, true)
		w.putWindows(5*concurrency, nil)
		w.deleteTopics()
		locked := faulty.NewPlan(1)
		locked.Set(faulty.Faults{Fail: 1, Err: backends.ErrDenied}, faulty.Delete)
		c := w.newCommand(unwrapped)
		c.Zones[0].Bucket = faulty.Wrap(w.Buckets[0], locked)
		require.ErrorIs(t, c.run(t.Context()), backends.ErrDenied)
		copies, err := w.archive.Dirs(t.Context(), frame.IncarnationDir(cluster, w.Broker, w.Incarnation))
		require.NoError(t, err)
		require.LessOrEqual(t, len(copies), concurrency)
	})
}

// Something keeps copying an old object into the buckets.
func TestRunEndsIfTheRecordsKeepComingBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, true)
		w.putWindows(1, nil)
		w.deleteTopics()
		c := w.newCommand(unwrapped)
		c.afterRound = func(Round) { w.putWindows(1, nil) }
		require.ErrorContains(t, c.run(t.Context()), "the buckets still change after 12 rounds")
	})
}

// The section has four batches of two records, and the log starts at offset 3.
func TestLogStartsWithinABatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, true)
		w.PutFrame(nil, w.section(secret, 0, 4, 2))
		w.changePins(func(set *framev1.PinSet) { set.Partitions[0].HighWatermark = 8 })
		w.deleteRecords(3)
		require.NoError(t, w.erase())
		require.Equal(t, []int64{2, 4, 6}, w.grep(secret))

		l := w.readTopics()[secret.id].Logs[0]
		require.True(t, l.Plan().IsComplete())
		l.IncludeDeleted()
		require.True(t, l.Plan().IsComplete(), "the erased records count as lost")
	})
}

// randomDelays delays every request by up to 200 ms, and every copy by up to maxCopyDelay.
func randomDelays(seed uint64, maxCopyDelay time.Duration) wrapper {
	var mu sync.Mutex
	random := rand.New(rand.NewPCG(seed, 1))
	pause := func(limit time.Duration) {
		mu.Lock()
		delay := time.Duration(random.Int64N(int64(limit)))
		mu.Unlock()
		time.Sleep(delay)
	}
	return hookedBucket{
		beforeList:   func(string) { pause(200 * time.Millisecond) },
		beforeDelete: func() { pause(200 * time.Millisecond) },
		beforeCopy:   func() { pause(maxCopyDelay) },
	}.wrap
}

// Without an archive, all four copy the window into itself. The daemons do so at the time of the commands' second round, because a large
// topic has expired.
func TestTwoCommandsAndTwoDaemonsCollectOneWindow(t *testing.T) {
	large := testTopic{"large", "LARGE", catalog.TopicID{5}}
	sim.Run(t, sim.Size(10, 200), func(t *testing.T, seed uint64) {
		w := newWorld(t, false)
		for n := range int64(4) {
			w.PutFrame(catalogtest.MissingFrom(int(n)), w.record(secret, n), w.record(kept, n), w.record(undone, n))
		}
		padding := make([]byte, 2<<20)
		expired := w.Section(0, segmenttest.BatchOf(padding, 0, 1, 0, 5), 0, 0)
		expired.Entry.Topic = large.name
		expired.Entry.TopicId = large.id[:]
		w.PutFrame(nil, expired)
		deletion := catalog.MarshalChecksummed(&framev1.PinSet{DeletedTopics: []*framev1.DeletedTopic{{TopicId: large.id[:]}}})
		for zone := range w.Buckets {
			w.Put(zone, "c/pins/9-0", deletion)
			w.Put(zone, "c/pins/9-86400", deletion)
		}
		w.deleteTopics()

		var commands sync.WaitGroup
		for i := range uint64(2) {
			commands.Go(func() { assert.NoError(t, w.newCommand(randomDelays(4*seed+i, time.Second)).run(t.Context())) })
		}
		time.Sleep(pinsDelay + MinPause - time.Minute) // A daemon inspects the window, and rewrites it a pass later.
		startCollector(w, randomDelays(4*seed+2, time.Second))
		startCollector(w, randomDelays(4*seed+3, time.Second))
		commands.Wait()
		w.requireErased(4)
	})
}

// A script starts the erasures of two topics at once. While they rewrite a window at the same time, each copies the other's records.
func TestErasuresOfTwoTopicsGetOutOfStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, true)
		w.putWindows(1, nil)
		w.deleteTopics()
		var commands sync.WaitGroup
		for _, topic := range []testTopic{secret, undone} {
			c := w.newCommand(hookedBucket{beforeCopy: func() { time.Sleep(10 * time.Second) }}.wrap)
			c.Topic = topic.name
			commands.Go(func() { assert.NoError(t, c.run(t.Context())) })
		}
		commands.Wait()
		require.Empty(t, w.grep(secret))
		require.Empty(t, w.grep(undone))
		require.Equal(t, upTo(1), w.readable(kept))
	})
}

// Whichever request fails, the erasure either succeeds truly or fails, and keeps the other records. A rerun then succeeds.
func TestEachRequestFails(t *testing.T) {
	for _, hasArchive := range []bool{false, true} {
		t.Run(fmt.Sprint("archive=", hasArchive), func(t *testing.T) {
			requests := catalogtest.FailEachRequest(t, func(t *testing.T, failure *catalogtest.Failure) {
				w := newWorld(t, hasArchive)
				w.putWindows(1, catalogtest.MissingFrom(0))
				w.deleteTopics()
				failure.Begin()
				err := w.newCommand(failure.Wrap).run(t.Context())
				failure.End()
				if err != nil {
					require.Equal(t, upTo(1), w.readable(kept))
					require.NoError(t, w.erase())
				}
				w.requireErased(1)
			})
			require.Greater(t, requests, 100)
		})
	}
}

// A rewrite takes as long as that of a busy broker's window. The one pause that every run needs does not count.
func TestThreeRunsShareTheWork(t *testing.T) {
	const windows = 1000
	workTime := func(runs int) (elapsed time.Duration) {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, true)
			modeled := catalogtest.NewModeledBucket(latency.Profile{}) // It lists a window without visiting the others.
			w.archive = modeled
			for n := range int64(windows) {
				id := frame.ObjectID{Broker: w.Broker, Incarnation: w.Incarnation}
				id.ULID = ulid.MustNew(ulid.Timestamp(catalogtest.Window.Add(-time.Duration(n)*time.Minute)), ulid.DefaultEntropy())
				require.NoError(t, modeled.Store(id.Name(cluster), w.encode(w.record(secret, n), w.record(kept, n))))
			}
			w.deleteTopics()

			start := time.Now()
			var commands sync.WaitGroup
			for range runs {
				c := w.newCommand(hookedBucket{beforeCopy: func() { time.Sleep(20 * time.Second) }}.wrap)
				c.Zones = c.Zones[:1]
				commands.Go(func() { assert.NoError(t, c.run(t.Context())) })
			}
			commands.Wait()
			elapsed = time.Since(start) - pinsDelay - MinPause
			require.Empty(t, w.grep(secret))
			require.Equal(t, upTo(windows), w.grep(kept))
		})
		return elapsed
	}
	one, three := workTime(1), workTime(3)
	t.Logf("one run works for %v, and three for %v", one, three)
	require.InDelta(t, 1.0/3, three.Seconds()/one.Seconds(), 0.07)
}
