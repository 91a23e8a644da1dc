package audit_test

import (
	"context"
	"iter"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/backup/audit"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/format/frame"
)

// host is a broker with one partition, its daemon's Auditor and the buckets. The broker has uploaded ten offsets in each of ten minutes.
type host struct {
	*catalogtest.Fixture
	t       *testing.T
	auditor *audit.Auditor
	// objects has the object of each minute.
	objects []string
	// reads counts the reads of the backup. A check that finds a new gap makes two.
	reads  atomic.Int64
	isDown atomic.Bool
	// areOthersDown fails the search for other brokers.
	areOthersDown atomic.Bool
	// hook runs before each listing or read.
	hook atomic.Pointer[func()]

	mu     sync.Mutex
	report audit.Report
}

func run(t *testing.T, test func(h *host)) {
	synctest.Test(t, func(t *testing.T) {
		h := &host{Fixture: catalogtest.New(t), t: t}
		h.beforeEachRequest(func() {})
		for minute := range 10 {
			h.objects = append(h.objects, h.upload(minute))
		}
		pin := &framev1.Pin{
			TopicId: catalogtest.TopicID[:], Topic: catalogtest.Topic, BackedUp: true, HighWatermark: 100,
			Uploaded: &framev1.UploadedRange{EndOffset: 100},
		}
		h.report = audit.Report{
			Pins: &walbridgev1.RetentionPins{Partitions: []*framev1.Pin{pin}}, Progress: &walbridgev1.AgentReport{Partitions: 1},
		}
		h.auditor = audit.New(audit.Options{
			ClusterID: catalogtest.Cluster, BrokerID: catalogtest.Broker, Store: hookedStore{h.Quorum(), h},
			Report: func() audit.Report {
				h.mu.Lock()
				defer h.mu.Unlock()
				return h.report
			},
		})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { h.auditor.Run(ctx) })
		test(h)
	})
}

// upload stores the offsets of a minute in its window, and returns the object.
func (h *host) upload(minute int) string {
	h.Opened = catalogtest.Window.Add(time.Duration(minute) * time.Minute)
	first := int64(10 * minute)
	extent, _ := h.PutFrame(nil, h.Section(0, catalogtest.Batch(0, first), first, first+9))
	return extent.Object.Name(catalogtest.Cluster)
}

func (h *host) lose(minutes ...int) {
	for _, minute := range minutes {
		h.delete(h.objects[minute])
	}
}

func (h *host) delete(object string) {
	for _, bucket := range h.Buckets {
		_, err := bucket.Delete(h.t.Context(), []string{object})
		require.NoError(h.t, err)
	}
}

func (h *host) beforeEachRequest(hook func()) { h.hook.Store(&hook) }

// changePins changes the next reports.
func (h *host) changePins(change func(*walbridgev1.RetentionPins)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.report.Pins = proto.CloneOf(h.report.Pins)
	change(h.report.Pins)
}

func (h *host) changePin(change func(*framev1.Pin)) {
	h.changePins(func(pins *walbridgev1.RetentionPins) { change(pins.GetPartitions()[0]) })
}

// reportProgress reports the agent's work on a request.
func (h *host) reportProgress(id uint64, isPending bool) {
	h.send(&walbridgev1.AgentReport{Partitions: 1, ReuploadId: id, ReuploadPending: isPending})
}

// send changes the next reports, and waits for the Auditor's reaction.
func (h *host) send(progress *walbridgev1.AgentReport) {
	h.mu.Lock()
	h.report.Progress = progress
	h.mu.Unlock()
	settle()
}

// settle waits until the Auditor has acted on the last report.
func settle() { time.Sleep(10*time.Second + time.Millisecond) }

// requireRequest checks the offered request, and returns its id.
func (h *host) requireRequest(want ...storedlog.Range) uint64 {
	h.t.Helper()
	var got []storedlog.Range
	for _, r := range h.auditor.Request().GetRanges() {
		require.Equal(h.t, catalogtest.TopicID[:], r.GetTopicId())
		got = append(got, storedlog.Range{First: r.GetFirstOffset(), Last: r.GetLastOffset()})
	}
	require.Equal(h.t, want, got)
	return h.auditor.Request().GetId()
}

// missing is the number of offsets in each state.
type missing struct{ reuploading, lost, skipped uint64 }

func (h *host) requireStatus(want missing) {
	h.t.Helper()
	s := h.auditor.Status()
	require.NotNil(h.t, s.GetChecked())
	require.Equal(h.t, want, missing{s.GetReuploading().GetOffsets(), s.GetLost().GetOffsets(), s.GetSkipped().GetOffsets()})
}

type hookedStore struct {
	catalog.Store
	host *host
}

func (s hookedStore) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	(*s.host.hook.Load())()
	return s.Store.List(ctx, dir)
}

func (s hookedStore) Dirs(ctx context.Context, dir string) ([]string, error) {
	if dir == frame.Dir(catalogtest.Cluster, catalogtest.Broker) {
		s.host.reads.Add(1)
	}
	if s.host.isDown.Load() || (s.host.areOthersDown.Load() && dir == catalogtest.Cluster) {
		return nil, backends.ErrThrottled
	}
	return s.Store.Dirs(ctx, dir)
}

func (s hookedStore) ReadValid(ctx context.Context, name string, length int, off int64, valid func([]byte) error) ([]byte, error) {
	(*s.host.hook.Load())()
	return s.Store.ReadValid(ctx, name, length, off, valid)
}

func TestChecksAfterTheStartAndThenDaily(t *testing.T) {
	run(t, func(h *host) {
		settle()
		h.requireStatus(missing{})
		h.lose(4)
		time.Sleep(audit.Interval - time.Minute)
		require.EqualValues(h.t, 1, h.reads.Load())
		h.requireRequest()
		time.Sleep(time.Minute)
		h.requireRequest(storedlog.Range{First: 40, Last: 49})
	})
}

func TestOnlyACheckClosesAGap(t *testing.T) {
	run(t, func(h *host) {
		h.lose(0, 4, 5, 9)
		settle()
		id := h.requireRequest(storedlog.Range{First: 0, Last: 9}, storedlog.Range{First: 40, Last: 59}, storedlog.Range{First: 90, Last: 99})
		require.Equal(h.t, "orders-0 at offsets 40 to 59", h.auditor.Status().GetReuploading().GetFirstRanges()[1])

		h.reportProgress(id, true)
		h.requireRequest()
		for _, minute := range []int{0, 4, 5, 9} {
			h.upload(minute)
		}
		time.Sleep(time.Hour)
		h.requireStatus(missing{reuploading: 40})

		h.reportProgress(id, false)
		h.requireStatus(missing{})
		h.requireRequest()
	})
}

func TestNoUploadWithoutDamage(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*framev1.Pin)
		want   missing
	}{
		"the upload lags": {change: func(pin *framev1.Pin) { pin.Uploaded.EndOffset = 40 }},
		"Kafka has deleted the records": {change: func(pin *framev1.Pin) {
			pin.LogStartOffset, pin.Uploaded.LocalLogStartOffset = 50, 50
		}},
		"the agent has skipped them": {
			change: func(pin *framev1.Pin) { pin.Skipped = []*framev1.SkippedRange{{FirstOffset: 40, LastOffset: 49}} },
			want:   missing{skipped: 10},
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(h *host) {
				h.lose(4)
				h.changePin(tc.change)
				settle()
				h.requireStatus(tc.want)
				h.requireRequest()
				require.EqualValues(h.t, 1, h.reads.Load())
			})
		})
	}
}

// Each run rewrites all windows before another one of the check's requests.
func TestNoUploadDuringARewrite(t *testing.T) {
	for rewriteAt, hasRewritten := int64(1), true; hasRewritten; rewriteAt++ {
		run(t, func(h *host) {
			var requests atomic.Int64
			h.beforeEachRequest(func() {
				if requests.Add(1) == rewriteAt {
					for minute, object := range h.objects {
						h.upload(minute)
						h.delete(object)
					}
				}
			})
			settle()
			h.requireStatus(missing{})
			hasRewritten = requests.Load() >= rewriteAt
			require.True(h.t, hasRewritten || rewriteAt > 20, "the check has made only %d requests", requests.Load())
		})
	}
}

func TestNoUploadOfRecordsThatExpireDuringTheCheck(t *testing.T) {
	run(t, func(h *host) {
		h.beforeEachRequest(sync.OnceFunc(func() {
			h.changePin(func(pin *framev1.Pin) { pin.LogStartOffset, pin.Uploaded.LocalLogStartOffset = 20, 20 })
			h.lose(0, 1)
		}))
		settle()
		h.requireRequest()
		h.requireStatus(missing{})
	})
}

// An earlier agent reports its local log start as whole_from_offset, which excuses nothing.
func TestTieredRecordsCannotBeUploadedAgain(t *testing.T) {
	run(t, func(h *host) {
		h.changePin(func(pin *framev1.Pin) {
			pin.RestoreStartOffset, pin.WholeFromOffset, pin.Uploaded.LocalLogStartOffset = new(int64(45)), new(int64(45)), 45
		})
		h.lose(1, 4)
		settle()
		h.requireStatus(missing{reuploading: 5, lost: 15})
		id := h.requireRequest(storedlog.Range{First: 45, Last: 49})
		h.upload(4)
		h.reportProgress(id, false)

		time.Sleep(2 * audit.Interval)
		h.requireRequest()
		h.requireStatus(missing{lost: 10})
		h.changePin(func(pin *framev1.Pin) { pin.LogStartOffset = 20 })
		h.requireStatus(missing{})
	})
}

// beginAt makes the broker's uploads and its disk begin at a minute. Broker 2 has uploaded some of the earlier minutes.
func (h *host) beginAt(first int, ofOtherBroker ...int) {
	for minute := range first {
		h.lose(minute)
	}
	h.Broker = 2
	for _, minute := range ofOtherBroker {
		h.objects[minute] = h.upload(minute)
	}
	h.Broker = catalogtest.Broker
	h.changePin(func(pin *framev1.Pin) {
		pin.Uploaded.StartOffset, pin.Uploaded.LocalLogStartOffset = int64(10*first), int64(10*first)
	})
}

func TestTieredRecordsBeforeTheUploads(t *testing.T) {
	for name, tc := range map[string]struct {
		prepare func(*host)
		want    []string
	}{
		"no broker has uploaded them": {
			func(h *host) { h.beginAt(3) }, []string{"orders-0 at offsets 0 to 29 (they are only in tiered storage)"},
		},
		"another leader has uploaded some": {
			func(h *host) { h.beginAt(3, 0, 2) }, []string{"orders-0 at offsets 10 to 19 (they are only in tiered storage)"},
		},
		"another leader has uploaded all": {prepare: func(h *host) { h.beginAt(3, 0, 1, 2) }},
		"an earlier process has uploaded them": {prepare: func(h *host) {
			h.beginAt(3, 1)
			h.upload(0)
			h.upload(2)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(h *host) {
				tc.prepare(h)
				settle()
				h.requireRequest()
				require.Equal(h.t, tc.want, h.auditor.Status().GetLost().GetFirstRanges())

				reads := h.reads.Load()
				time.Sleep(audit.Interval)
				require.Equal(h.t, reads+1, h.reads.Load(), "the next check must not repeat the search")
				require.Equal(h.t, tc.want, h.auditor.Status().GetLost().GetFirstRanges())
				h.changePin(func(pin *framev1.Pin) { pin.LogStartOffset = 30 })
				h.requireStatus(missing{})
			})
		})
	}
}

// The buckets are emptied after a search has found the tiered records. The upload of the others must not wait for the next search.
func TestALossRepeatsTheSearchForTieredRecords(t *testing.T) {
	run(t, func(h *host) {
		h.beginAt(8, 0, 1, 2, 3, 4, 5, 6, 7)
		settle()
		h.requireStatus(missing{})

		h.lose(0, 1, 2, 3, 4, 5, 6, 7, 8, 9)
		h.areOthersDown.Store(true)
		time.Sleep(audit.Interval)
		id := h.requireRequest(storedlog.Range{First: 80, Last: 99})
		h.upload(8)
		h.upload(9)
		h.reportProgress(id, false)
		require.NotEmpty(h.t, h.auditor.Status().GetError())

		h.areOthersDown.Store(false)
		time.Sleep(15 * time.Minute)
		h.requireStatus(missing{lost: 80})
		h.requireRequest()
	})
}

// A bucket that loses every upload must not keep the agent uploading.
func TestUselessUploadIsRepeatedOnlyDaily(t *testing.T) {
	run(t, func(h *host) {
		h.lose(4)
		settle()
		gap := storedlog.Range{First: 40, Last: 49}
		h.reportProgress(h.requireRequest(gap), false)
		h.requireStatus(missing{lost: 10})

		reads := h.reads.Load()
		time.Sleep(audit.Interval - time.Minute)
		h.requireRequest()
		require.Equal(h.t, reads, h.reads.Load())
		time.Sleep(time.Minute)
		id := h.requireRequest(gap)
		h.requireStatus(missing{lost: 10})

		h.upload(4)
		h.reportProgress(id, false)
		h.requireStatus(missing{})
	})
}

func TestInterruptedUploadContinues(t *testing.T) {
	for name, interrupt := range map[string]func(h *host, id uint64){
		"the broker restarts": func(h *host, id uint64) {
			h.reportProgress(id, true)
			h.reportProgress(0, false)
		},
		"a leader epoch ends before the first report": func(h *host, id uint64) {
			h.send(&walbridgev1.AgentReport{Partitions: 1, ReuploadId: id, ReuploadInterrupted: true})
		},
		"the backup is off for a while": func(h *host, _ uint64) {
			h.send(&walbridgev1.AgentReport{})
			h.requireRequest()
			h.reportProgress(0, false)
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(h *host) {
				h.lose(4, 5)
				settle()
				id := h.requireRequest(storedlog.Range{First: 40, Last: 59})
				h.upload(4)
				interrupt(h, id)
				h.requireRequest(storedlog.Range{First: 50, Last: 59})
				h.requireStatus(missing{reuploading: 10})
			})
		})
	}
}

func TestFailedCheckIsNoGap(t *testing.T) {
	run(t, func(h *host) {
		h.isDown.Store(true)
		time.Sleep(time.Hour - time.Minute)
		h.requireRequest()
		require.Nil(h.t, h.auditor.Status().GetChecked())
		require.NotEmpty(h.t, h.auditor.Status().GetError())
		require.EqualValues(h.t, 4, h.reads.Load())

		h.isDown.Store(false)
		time.Sleep(15 * time.Minute)
		h.requireStatus(missing{})
		require.Empty(h.t, h.auditor.Status().GetError())
	})
}

// A restarted broker leads its replicated partitions only after a few minutes.
func TestChecksPartitionsThatFollowTheStart(t *testing.T) {
	run(t, func(h *host) {
		h.lose(4)
		h.changePin(func(pin *framev1.Pin) { pin.Partition, pin.Uploaded.EndOffset = 1, 0 })
		time.Sleep(5 * time.Minute)
		h.requireStatus(missing{})
		h.changePin(func(pin *framev1.Pin) { pin.Partition, pin.Uploaded.EndOffset = 0, 100 })
		time.Sleep(11 * time.Minute)
		h.requireRequest(storedlog.Range{First: 40, Last: 49})
	})
}

func TestNoCheckWithoutUploads(t *testing.T) {
	for name, change := range map[string]func(*walbridgev1.RetentionPins){
		"an old agent":    func(pins *walbridgev1.RetentionPins) { pins.Partitions[0].Uploaded = nil },
		"a deleted topic": func(pins *walbridgev1.RetentionPins) { pins.DeletedTopicIds = [][]byte{catalogtest.TopicID[:]} },
		"an invalid id":   func(pins *walbridgev1.RetentionPins) { pins.Partitions[0].TopicId = []byte{1} },
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(h *host) {
				h.changePins(change)
				time.Sleep(time.Minute)
				require.Zero(h.t, h.reads.Load())
			})
		})
	}
}

// 10,000 partitions have three gaps each, of which the request can name two.
func TestRequestFitsIntoAMessage(t *testing.T) {
	run(t, func(h *host) {
		h.lose(1, 3, 5)
		h.changePins(func(pins *walbridgev1.RetentionPins) {
			for partition := range int32(9999) {
				pin := proto.CloneOf(pins.GetPartitions()[0])
				pin.Partition = 1 + partition
				pin.Skipped = []*framev1.SkippedRange{{FirstOffset: 10, LastOffset: 19}, {FirstOffset: 30, LastOffset: 39}}
				pins.Partitions = append(pins.Partitions, pin)
			}
		})
		settle()
		request := h.auditor.Request()
		require.Len(h.t, request.GetRanges(), 20_000)
		require.Less(h.t, proto.Size(request), 4<<20)
		var bounds []int64
		for _, r := range request.GetRanges()[:2] {
			bounds = append(bounds, r.GetFirstOffset(), r.GetLastOffset())
		}
		require.Equal(h.t, []int64{10, 19, 30, 59}, bounds)
	})
}

func TestJudgesOnlyCompleteCopies(t *testing.T) {
	run(t, func(h *host) {
		report := func(copies ...*framev1.Pin) {
			h.changePins(func(pins *walbridgev1.RetentionPins) { pins.Partitions = append(copies, catalogtest.CopiedPin(0, 10)) })
		}
		intact, pending := catalogtest.CopyPin(1, 0, 10), catalogtest.CopyPin(2, 0, 10)
		pending.Copy.CompletedAtMs = 0
		extent, _ := h.PutFrame(nil, h.SectionOfCopy(intact, catalogtest.Batch(0, 0), 0, 9))
		report(intact, pending)
		settle()
		h.requireStatus(missing{})

		h.delete(extent.Object.Name(catalogtest.Cluster))
		h.auditor.CheckSoon()
		settle()
		request := h.auditor.Request()
		require.Len(h.t, request.GetRanges(), 1)
		require.Equal(h.t, intact.GetTopicId(), request.GetRanges()[0].GetTopicId())

		// The buckets lose the replacement too. Another request would keep the agent uploading.
		report(catalogtest.CopyPin(3, 0, 10))
		h.reportProgress(request.GetId(), false)
		h.requireStatus(missing{lost: 10})
		h.requireRequest()
	})
}

func TestACheckFollowsTheCopiesInProgress(t *testing.T) {
	run(t, func(h *host) {
		report := func(copyPin *framev1.Pin, isComplete bool) {
			copyPin = proto.CloneOf(copyPin)
			if !isComplete {
				copyPin.Copy.CompletedAtMs = 0
			}
			h.changePins(func(pins *walbridgev1.RetentionPins) { pins.Partitions = append(pins.Partitions[:1], copyPin) })
			settle()
		}
		damaged := catalogtest.CopyPin(1, 0, 10)
		h.PutFrame(nil, h.SectionOfCopy(damaged, catalogtest.Batch(0, 0), 0, 4))
		report(damaged, false)
		h.requireStatus(missing{})

		report(damaged, true)
		h.requireStatus(missing{reuploading: 5})
		require.Equal(h.t, damaged.GetTopicId(), h.auditor.Request().GetRanges()[0].GetTopicId())
	})
}

func TestElectionsDoNotKeepTheChecksGoing(t *testing.T) {
	run(t, func(h *host) {
		for number := range int64(5) {
			pending := catalogtest.CopyPin(number, 0, 10)
			pending.Copy.CompletedAtMs = 0
			h.changePins(func(pins *walbridgev1.RetentionPins) { pins.Partitions = append(pins.Partitions[:1], pending) })
			settle()
		}
		require.EqualValues(h.t, 2, h.reads.Load())
	})
}

func TestJudgesTheOwnSectionsAboveACopyInProgress(t *testing.T) {
	run(t, func(h *host) {
		h.changePin(func(pin *framev1.Pin) {
			pin.BackedUp, pin.Selected, pin.LacksCopySinceMs, pin.Uploaded.StartOffset = false, true, new(int64(1)), 50
		})
		h.lose(0, 7)
		settle()
		h.requireRequest(storedlog.Range{First: 70, Last: 79})
	})
}

// A leader that is cut off from the controller still reports its partition.
func TestErasedRecordsAreNotUploadedAgain(t *testing.T) {
	for _, stored := range []*framev1.PinSet{
		{DeletedTopics: []*framev1.DeletedTopic{{TopicId: catalogtest.TopicID[:]}}},
		{Partitions: []*framev1.Pin{{TopicId: catalogtest.TopicID[:], Topic: catalogtest.Topic, LeaderEpoch: 1, LogStartOffset: 10}}},
	} {
		run(t, func(h *host) {
			for zone := range h.Buckets {
				h.Put(zone, catalogtest.Cluster+"/pins/2-1", catalog.MarshalChecksummed(stored))
			}
			h.lose(0)
			settle()
			h.requireStatus(missing{})
			h.requireRequest()
		})
	}
}
