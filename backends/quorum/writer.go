package quorum

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/walbridge/walbridge/backends"
)

// writer writes one object in all zones that keep up. Each zone has its own goroutine, see zoneWriter. writer and round
// decide what the zones' results mean.
type writer struct {
	bucket *Bucket
	name   string

	mu         sync.Mutex
	zones      []zoneWriter
	opened     bool // Create succeeded
	closed     bool // further Appends fail
	appends    int
	lastReturn time.Time     // when the last Create or Append returned
	running    int           // zones with a goroutine
	changed    chan struct{} // closed when a zone's state changes; nil without waiters
}

// create opens name in the zones and returns a writer when a quorum of them has opened it.
func (b *Bucket) create(ctx context.Context, name string) (backends.Writer, error) {
	w := &writer{bucket: b, name: name, zones: make([]zoneWriter, len(b.zones))}
	// Two concurrent Creates in one process could split the zones so that neither gets a quorum.
	if _, exists := b.writers.LoadOrStore(name, w); exists {
		return nil, fmt.Errorf("quorum: create %s: %w: another writer has it open", name, backends.ErrExists)
	}
	r := newRound(ctx, opOpen, "create "+name, len(b.zones), b.opts.Quorum)
	w.mu.Lock()
	for i := range w.zones {
		w.zones[i].w = w
		w.zones[i].zone = b.zones[i]
		w.dispatch(r, i)
	}
	w.useReserves(r)
	w.mu.Unlock()
	if err := w.await(ctx, r); err != nil {
		w.finish()
		return nil, err
	}
	if b.Caps().Seals {
		w.dropLateZones(ctx)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.opened = true
	for i := range w.zones {
		w.zones[i].count()
	}
	return w, nil
}

// Append implements backends.Writer.
func (w *writer) Append(ctx context.Context, p []byte, crc uint32) error {
	r := newRound(ctx, opWrite, "append "+w.name, len(w.zones), w.bucket.opts.Quorum)
	r.p = p
	r.crc = crc
	w.awaitStragglers(ctx)
	err := w.start(ctx, r)
	if err != nil {
		err = fmt.Errorf("quorum: %s: %w", r.operation, err)
	} else {
		err = w.await(ctx, r)
	}
	if err != nil {
		w.finish()
	}
	return err
}

// awaitStragglers waits up to MaxLag for zones that are still busy with the previous frame. Otherwise the slowest healthy
// zone would miss most objects whose frames follow one another closely.
func (w *writer) awaitStragglers(ctx context.Context) {
	w.mu.Lock()
	deadline := w.lastReturn.Add(w.bucket.opts.MaxLag)
	w.mu.Unlock()
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	_ = w.wait(ctx, func() bool { return !w.busy() }) // start drops zones that are still busy.
}

// busy reports whether a participating zone is still busy. The caller holds mu.
func (w *writer) busy() bool {
	for i := range w.zones {
		if w.zones[i].busy() {
			return true
		}
	}
	return false
}

// start hands r's frame to the zones, and drops those that are still busy.
func (w *writer) start(ctx context.Context, r *round) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	caps := w.bucket.Caps()
	switch {
	case w.closed:
		return backends.ErrClosed
	case w.appends >= caps.Appends:
		return backends.ErrTooMany
	case int64(len(r.p)) > caps.MaxAppend:
		return backends.ErrTooLarge
	case ctx.Err() != nil:
		return ctx.Err()
	}
	w.appends++
	for i := range w.zones {
		zw := &w.zones[i]
		if zw.busy() {
			zw.drop(reasonLag, fmt.Errorf("zone %s: dropped from %s: still busy with the previous frame", zw.zone.name, w.name))
		}
		if zw.state == ready {
			w.dispatch(r, i)
		} else {
			w.vote(r, i, zw.dropErr)
		}
	}
	w.useReserves(r)
	return nil
}

// dispatch sends r to zone i, or holds the zone in reserve if it is down or overloaded. The caller holds mu.
func (w *writer) dispatch(r *round, i int) {
	r.reserveReasons[i] = w.zones[i].zone.skipReason(int64(len(r.p)))
	if r.reserveReasons[i] == "" {
		w.put(r, i)
	}
}

// useReserves sends r to all zones in reserve if there can be no quorum without them. The caller holds mu.
func (w *writer) useReserves(r *round) {
	if r.returned || !r.needsReserves() {
		return
	}
	for i := range w.zones {
		if r.reserveReasons[i] != "" {
			r.reserveReasons[i] = ""
			w.put(r, i)
		}
	}
}

// put gives zone i its task for r. The caller holds mu.
func (w *writer) put(r *round, i int) {
	zw := &w.zones[i]
	o, err := zw.zone.begin(r.ctx, r.kind, r.operation, int64(len(r.p)), w.bucket.opts.ZoneTimeout, func(err error) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.vote(r, i, err)
		w.useReserves(r)
	})
	if err != nil {
		w.vote(r, i, err)
		return
	}
	r.ops[i] = o
	zw.do(task{op: o, p: r.p, crc: r.crc})
}

// vote counts the vote of zone i, and drops the zone from the object if err is not nil. The caller holds mu.
func (w *writer) vote(r *round, i int, err error) {
	if err != nil {
		w.zones[i].drop(reasonOf(err), err)
	} else {
		w.zones[i].done()
	}
	r.vote(i, err)
	w.countUnderReplicated(r)
}

// countUnderReplicated counts an acknowledged frame that some zone lacks, once all zones have voted. The caller holds mu.
func (w *writer) countUnderReplicated(r *round) {
	if r.kind == opWrite && r.acked && r.tally.Complete() && r.tally.Copies() < len(w.zones) {
		w.bucket.underReplicated.Add(1)
	}
}

// await waits for the verdict on r, or for ctx cancellation. The zones continue either way.
func (w *writer) await(ctx context.Context, r *round) error {
	select {
	case <-r.decided:
	case <-ctx.Done():
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	verdict := r.tally.Verdict()
	r.returned = true
	w.lastReturn = time.Now()
	for i := range w.zones {
		zw := &w.zones[i]
		if reason := r.reserveReasons[i]; reason != "" && verdict == Committed {
			err := fmt.Errorf("zone %s: skipped for %s: %s", zw.zone.name, r.operation, reason)
			zw.drop(reason, err)
			r.vote(i, err)
		}
		if o := r.ops[i]; o != nil && !o.detach() {
			zw.drop(reasonStragglerBytes, fmt.Errorf("zone %s: dropped from %s: too far behind", zw.zone.name, w.name))
		}
	}
	switch verdict {
	case Committed:
		r.acked = true
		w.countUnderReplicated(r)
		return nil
	case Lost:
		return r.noQuorumError()
	}
	return r.canceledError(ctx.Err())
}

// Close implements backends.Writer. It closes the zones' writers in the background, each within ZoneTimeout after its
// last append.
func (w *writer) Close(context.Context) error {
	w.finish()
	return nil
}

// finish ends the object: it gets no more frames.
func (w *writer) finish() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	for i := range w.zones {
		w.zones[i].release()
	}
	if w.running == 0 {
		w.bucket.writers.CompareAndDelete(w.name, w)
	}
}

// wait waits until done returns true or ctx is done. done is called with mu held after every change of a zone's state.
func (w *writer) wait(ctx context.Context, done func() bool) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for !done() {
		if w.changed == nil {
			w.changed = make(chan struct{})
		}
		changed := w.changed
		w.mu.Unlock()
		select {
		case <-changed:
			w.mu.Lock()
		case <-ctx.Done():
			w.mu.Lock()
			return ctx.Err()
		}
	}
	return nil
}

// wake wakes the callers of wait. The caller holds mu.
func (w *writer) wake() {
	if w.changed != nil {
		close(w.changed)
		w.changed = nil
	}
}
