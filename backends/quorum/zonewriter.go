package quorum

import (
	"context"

	"github.com/walbridge/walbridge/backends"
)

// zoneState is the state of a zone for one writer's object. Any state can change to dropped, which is final. The only other
// changes are:
//
//	notStarted → opening → ready ⇄ appending
type zoneState int

const (
	notStarted zoneState = iota // it has had no task, for example because it is held in reserve
	opening                     // the object is being opened
	ready                       // it has all frames so far and accepts the next
	appending                   // a frame is being appended
	dropped                     // it gets no more tasks: it has failed or fallen behind, or the writer has finished
)

// zoneWriter is one zone's part of a writer. One goroutine opens, appends and closes, in this order; nothing else calls
// the store's Writer. Its fields are guarded by writer.mu.
type zoneWriter struct {
	// w and zone are set before the first task, and never change.
	w    *writer
	zone *zone

	// state decides whether the zone gets the next frame. Only a ready zone does, so a zone's frames have no gap.
	state zoneState
	// running is true from the first task until the goroutine has ended. A dropped zone can still be running, to finish
	// its last task and to close the object.
	//
	// Invariant: w.running is the number of the writer's zones in which running is true.
	running bool
	// tasks passes the frames to the goroutine. It is nil until the first task, and is closed when the zone is dropped.
	//
	// Invariant: it is empty while the zone is ready, so a send never blocks.
	tasks chan task
	// dropErr is the first error that dropped the zone, and never changes afterwards. It is the zone's vote on every later
	// frame. It is nil in a zone that was dropped only because the writer has finished.
	//
	// Invariant: if dropErr is set, state is dropped.
	dropErr error
	// reason is the metric label of dropErr, and is set together with it.
	reason string
	// counted is true once the zone's replica has been counted as abandoned. A failed Create abandons no replica.
	//
	// Invariant: counted is true exactly if dropErr is set and w.opened is true.
	counted bool
}

// task is one call of the store: the Create of the object, or the Append of a frame.
type task struct {
	// op is the call's operation. The goroutine ends it exactly once, which casts the zone's vote unless it has timed out.
	op *op
	// p is the frame, which all zones share and none changes. It is nil for the Create.
	p []byte
	// crc is the caller's CRC-32C of p.
	crc uint32
}

// do gives the zone its next task. The first is the opening and starts the goroutine. The caller holds mu.
func (zw *zoneWriter) do(t task) {
	if zw.state == ready {
		zw.state = appending
		zw.tasks <- t // This does not block: the zone is ready only after the goroutine has taken the previous task.
		return
	}
	zw.state = opening
	zw.tasks = make(chan task, 1)
	zw.running = true
	zw.w.running++
	zw.zone.running.run(func() { zw.run(t, zw.tasks) })
}

// run is the zone's goroutine. It opens the object, appends the frames of tasks until that channel is closed, and
// closes the object.
func (zw *zoneWriter) run(open task, tasks <-chan task) {
	defer zw.exit()
	store, err := zw.zone.bucket.Create(open.op.ctx, zw.w.name)
	open.op.end(err)
	if err != nil {
		return
	}
	for t := range tasks {
		t.op.end(store.Append(t.op.ctx, t.p, t.crc))
	}
	zw.close(store)
}

// close closes the store's Writer. No caller waits for it, so it counts as a straggler from the start.
func (zw *zoneWriter) close(store backends.Writer) {
	o, err := zw.zone.begin(context.Background(), opOpen, "close "+zw.w.name, 0, zw.zone.opts.ZoneTimeout,
		zw.zone.metrics.closed)
	if err != nil {
		zw.zone.metrics.closed(err)
		return
	}
	o.detach()
	o.end(store.Close(o.ctx))
}

// exit runs at the end of the goroutine.
func (zw *zoneWriter) exit() {
	w := zw.w
	w.mu.Lock()
	defer w.mu.Unlock()
	zw.running = false
	w.running--
	if w.running == 0 {
		w.bucket.writers.CompareAndDelete(w.name, w)
	}
	w.wake()
}

// done records that the zone has finished its task. The caller holds mu.
func (zw *zoneWriter) done() {
	if zw.state != dropped {
		zw.state = ready
		zw.w.wake()
	}
}

// drop drops the zone from the object. The caller holds mu.
func (zw *zoneWriter) drop(reason string, err error) {
	if zw.dropErr == nil {
		zw.dropErr = err
		zw.reason = reason
		if zw.w.opened {
			zw.count()
		}
	}
	zw.release()
}

// count counts the zone's replica as abandoned if the zone was dropped. The caller holds mu.
func (zw *zoneWriter) count() {
	if zw.dropErr != nil && !zw.counted {
		zw.counted = true
		zw.zone.metrics.abandoned(zw.reason)
	}
}

// release lets the goroutine end after its current task. The caller holds mu.
func (zw *zoneWriter) release() {
	if zw.state != dropped && zw.tasks != nil {
		close(zw.tasks)
	}
	zw.state = dropped
	zw.w.wake()
}

// busy reports whether a participating zone is still busy with its task. The caller holds mu.
func (zw *zoneWriter) busy() bool { return zw.state == opening || zw.state == appending }

// isIdle reports whether the zone's store has no call in progress, and gets none before the next Append. The caller
// holds mu.
func (zw *zoneWriter) isIdle() bool { return !zw.running || zw.state == ready }
