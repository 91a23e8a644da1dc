package gc_test

import (
	"context"
	"encoding/binary"
	"errors"
	"iter"
	"maps"
	"math"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/server/format/frame"
)

// This file has the buckets of TestRandomLifetimes, and its oracle. The oracle decodes every stored frame, judges every delete when it
// happens, and reads no pin.

const (
	// archiveIndex is the index of the archive, which follows the zonal buckets.
	archiveIndex = 3
	// batchHeaderBytes precede the payload of a batch, which begins with its record's ID.
	batchHeaderBytes = 61
)

// storedCopy is one record in the windows of one broker.
type storedCopy struct {
	copyKey
	partition *partition
	offset    int64
	// uploads has the windows to which the record was uploaded.
	uploads []frame.Window
	// replicas counts the objects that have the copy, in each bucket.
	replicas [archiveIndex + 1]int
	// droppedAt is when Kafka stopped requiring the record. releasedAt is when the first required offset passed it, or its topic was
	// deleted. They differ for a record that was truncated.
	droppedAt, releasedAt time.Time
}

type copyKey struct {
	broker   int32
	recordID uint32
}

func (c *storedCopy) exists() bool { return c.replicas != [archiveIndex + 1]int{} }

// isDurable reports whether the archive or two zones have the copy.
func (c *storedCopy) isDurable() bool {
	zones := 0
	for _, count := range c.replicas[:archiveIndex] {
		zones += min(count, 1)
	}
	return zones >= 2 || c.replicas[archiveIndex] > 0
}

// judgeErasure fails the test unless a daemon may erase a copy now.
func (h *history) judgeErasure(c *storedCopy, by *process) {
	h.erasedCopies++
	p := c.partition
	switch {
	case h.t.Failed():
	case c.droppedAt.IsZero():
		h.t.Errorf("minute %d: daemon %d erased offset %d of %s of broker %d, which Kafka requires", h.minute, by.host.id, c.offset, p, c.broker)
	case c.offset < p.erasedBefore:
	case time.Since(c.droppedAt) < shortDay:
		h.t.Errorf("minute %d: daemon %d erased offset %d of %s of broker %d, which Kafka dropped only %v ago",
			h.minute, by.host.id, c.offset, p, c.broker, time.Since(c.droppedAt))
	}
}

type bucketFault int

const (
	healthy bucketFault = iota
	down
	hanging
	// flaky fails some requests, and loses the responses to others.
	flaky
)

// judgedBucket is the state of a bucket. The history's mutex guards it.
type judgedBucket struct {
	h       *history
	index   int
	profile latency.Profile
	// objects has the objects of each directory, and subdirs its subdirectories.
	objects map[string]map[string]*judgedObject
	subdirs map[string]map[string]bool

	fault bucketFault
	// faultEnd is the minute in which the fault ends.
	faultEnd    int
	faultChance float64
}

type judgedObject struct {
	data []byte
	// firstSize is the size of the first append.
	firstSize int
	copies    []*storedCopy
}

func (b *judgedBucket) get(name string) *judgedObject { return b.objects[path.Dir(name)][name] }

func (b *judgedBucket) create(name string) *judgedObject {
	dir := path.Dir(name)
	if b.objects[dir] == nil {
		b.objects[dir] = map[string]*judgedObject{}
		for d := dir; d != "."; d = path.Dir(d) {
			if b.subdirs[path.Dir(d)] == nil {
				b.subdirs[path.Dir(d)] = map[string]bool{}
			}
			b.subdirs[path.Dir(d)][d] = true
		}
	}
	b.objects[dir][name] = &judgedObject{}
	return b.objects[dir][name]
}

func (b *judgedBucket) put(name, content string) { b.append(name, b.create(name), []byte(content)) }

// append adds content to an object. For a data object, the content is one whole frame.
func (b *judgedBucket) append(name string, o *judgedObject, content []byte) {
	if o.data == nil {
		o.firstSize = len(content)
	}
	o.data = append(o.data, content...)
	isData := strings.Count(name, "/") == 4 && !strings.Contains(name, "summary")
	if !isData {
		return
	}
	f, err := frame.Decode(content)
	if !assert.NoError(b.h.t, err, name) {
		return
	}
	_, window, _ := frame.ParseWindow(path.Dir(name))
	b.h.framesByPeriod[window.Period]++
	assert.True(b.h.t, b.index == archiveIndex || !window.IsMerged(), "%s is in a zonal bucket", name)
	for i, e := range f.Index.GetEntries() {
		offset := e.GetBaseOffset()
		for batch := range batchesOf(f.Entry(i)) {
			c := b.h.copies[copyKey{window.Broker, binary.BigEndian.Uint32(batch[batchHeaderBytes:])}]
			// A reader finds a moved record only by its entry, and in a window that covers the time of its upload.
			isCovered := slices.ContainsFunc(c.uploads, func(w frame.Window) bool { return !w.Start.Before(window.Start) && !w.End().After(window.End()) })
			if !isCovered || c.offset != offset {
				b.h.t.Errorf("minute %d: %s has offset %d of %s as offset %d; it was uploaded to %v", b.h.minute, name, c.offset, c.partition, offset, c.uploads)
			}
			offset++
			c.replicas[b.index]++
			o.copies = append(o.copies, c)
		}
	}
}

// batchesOf splits a section by the length field of Kafka's record batches, which counts the bytes after the first 12.
func batchesOf(section []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for len(section) > 0 && yield(section) {
			section = section[12+binary.BigEndian.Uint32(section[8:]):]
		}
	}
}

func (b *judgedBucket) remove(name string, by *process) {
	o := b.get(name)
	if o == nil {
		return
	}
	for _, c := range o.copies {
		wasDurable := c.isDurable()
		c.replicas[b.index]--
		if wasDurable && !c.isDurable() {
			b.h.judgeErasure(c, by)
		}
	}
	dir := path.Dir(name)
	delete(b.objects[dir], name)
	for d := dir; d != "." && len(b.objects[d]) == 0 && len(b.subdirs[d]) == 0; d = path.Dir(d) {
		delete(b.objects, d)
		delete(b.subdirs[path.Dir(d)], d)
	}
}

// copiesByWindow yields each copy in the bucket, with its window's directory.
func (b *judgedBucket) copiesByWindow(yield func(string, *storedCopy) bool) {
	for dir, objects := range b.objects {
		for _, o := range objects {
			for _, c := range o.copies {
				if !yield(dir, c) {
					return
				}
			}
		}
	}
}

// appendObjects appends the objects below a directory to a listing.
func (b *judgedBucket) appendObjects(listing []backends.Object, dir string) []backends.Object {
	for name, o := range b.objects[dir] {
		size := len(o.data)
		if b.h.hasStaleSizes {
			size = o.firstSize
		}
		listing = append(listing, backends.Object{Name: name, Size: int64(size)})
	}
	for subdir := range b.subdirs[dir] {
		listing = b.appendObjects(listing, subdir)
	}
	return listing
}

// bucketClient is one daemon's backends.Bucket.
type bucketClient struct {
	*judgedBucket
	process *process
}

var errInjected = errors.New("injected fault")

// request delays a request, and runs its effect with the history's mutex held. The request may fail before or after its effect.
func (c bucketClient) request(ctx context.Context, model latency.Model, effect func(isResponseLost bool) error) error {
	c.h.mu.Lock()
	fault, chance := c.fault, c.faultChance
	c.process.countRequest()
	c.h.mu.Unlock()
	if c.process.ctx.Err() != nil {
		return errInjected
	}

	delay := model.Sample(nil, 0)
	if fault == hanging {
		delay = 2 * time.Minute
	}
	isResponseLost := fault == flaky && rand.Float64() < chance
	select {
	case <-time.After(delay):
		if fault == down || fault == hanging || (fault == flaky && rand.Float64() < chance) {
			return errInjected
		}
	case <-ctx.Done():
		if fault != healthy || rand.IntN(2) == 0 {
			return ctx.Err()
		}
		isResponseLost = true // An abandoned request may still take effect.
	}

	c.h.mu.Lock()
	defer c.h.mu.Unlock()
	err := effect(isResponseLost)
	if isResponseLost {
		return errors.Join(errInjected, ctx.Err())
	}
	return err
}

func (c bucketClient) isAppendable() bool { return c.h.isAppendable && c.index != archiveIndex }

type judgedWriter struct {
	client bucketClient
	name   string
	// object is nil until the object exists.
	object *judgedObject
}

func (c bucketClient) Create(ctx context.Context, name string) (backends.Writer, error) {
	w := &judgedWriter{client: c, name: name}
	if !c.isAppendable() {
		return w, nil
	}
	return w, c.request(ctx, c.profile.Put, func(bool) error { return w.create() })
}

func (w *judgedWriter) create() error {
	if w.client.get(w.name) != nil {
		return backends.ErrExists
	}
	w.object = w.client.create(w.name)
	return nil
}

func (w *judgedWriter) Append(ctx context.Context, p []byte, _ uint32) error {
	return w.client.request(ctx, w.client.profile.Put, func(bool) error {
		if w.object == nil {
			if err := w.create(); err != nil {
				return err
			}
		}
		if w.client.get(w.name) != w.object {
			return backends.ErrNotFound
		}
		w.client.append(w.name, w.object, p)
		return nil
	})
}

func (*judgedWriter) Close(context.Context) error { return nil }

func (c bucketClient) ReadAt(ctx context.Context, name string, p []byte, off int64) error {
	return c.request(ctx, c.profile.Get, func(bool) error {
		o := c.get(name)
		if o == nil {
			return backends.ErrNotFound
		}
		if off+int64(len(p)) > int64(len(o.data)) {
			return backends.ErrRange
		}
		copy(p, o.data[off:])
		return nil
	})
}

func (c bucketClient) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	return func(yield func(backends.Object, error) bool) {
		var listing []backends.Object
		err := c.request(ctx, c.profile.Get, func(isResponseLost bool) error {
			listing = c.appendObjects(nil, path.Clean(dir))
			if isResponseLost {
				listing = listing[:len(listing)/2]
			}
			return nil
		})
		for _, o := range listing {
			if !yield(o, nil) {
				return
			}
		}
		if err != nil {
			yield(backends.Object{}, err)
		}
	}
}

func (c bucketClient) Dirs(ctx context.Context, dir string) ([]string, error) {
	var dirs []string
	err := c.request(ctx, c.profile.Get, func(bool) error {
		dirs = slices.Sorted(maps.Keys(c.subdirs[path.Clean(dir)]))
		return nil
	})
	if err != nil {
		return nil, err
	}
	return dirs, nil
}

func (c bucketClient) Delete(ctx context.Context, names []string) ([]string, error) {
	err := c.request(ctx, c.profile.Put, func(isResponseLost bool) error {
		for _, name := range names {
			if !isResponseLost || rand.IntN(2) == 0 {
				c.remove(name, c.process)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return names, nil
}

func (bucketClient) Seal(context.Context, string) error { return nil }
func (bucketClient) Close() error                       { return nil }

func (c bucketClient) Caps() backends.Caps {
	if c.isAppendable() {
		return backends.Caps{Appends: math.MaxInt, MaxAppend: math.MaxInt32}
	}
	return backends.Caps{Appends: 1, MaxAppend: math.MaxInt32}
}
