package erase

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/backends/quorum"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/recovery/inventory"
	"github.com/walbridge/walbridge/recovery/logreader"
	"github.com/walbridge/walbridge/server/backup/archive"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/backup/compact"
	"github.com/walbridge/walbridge/server/backup/gc"
	"github.com/walbridge/walbridge/server/backup/pins"
	"github.com/walbridge/walbridge/server/backup/repair"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/recordbatch"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

const (
	cluster     = catalogtest.Cluster
	retention   = 24 * time.Hour
	maxOpenTime = 3 * time.Minute
)

// testTopic has one partition. Each record's value is the topic's label and the record's offset, so that a search of the bytes finds it.
type testTopic struct {
	name, label string
	id          catalog.TopicID
}

var (
	secret = testTopic{"secret", "SECRET", catalog.TopicID{1}}
	// recreated takes the name of secret.
	recreated = testTopic{"secret", "RECREATED", catalog.TopicID{2}}
	kept      = testTopic{"kept", "KEPT", catalog.TopicID{3}}
	// undone is another deleted topic, whose day of undo must not end.
	undone = testTopic{"undone", "UNDONE", catalog.TopicID{4}}
)

// world has the buckets, the state of Kafka, and the pins of broker 2, which leads all partitions. It must run in a synctest bubble.
type world struct {
	*catalogtest.Fixture
	t *testing.T
	// archive is nil if there is none.
	archive backends.Bucket

	mu sync.Mutex
	// inKafka is the topic that Kafka has under the name of secret.
	inKafka  Topic
	pins     *framev1.PinSet
	sequence int
}

// newWorld returns a world in which catalogtest.Window is almost three hours old, and Kafka has not deleted anything.
func newWorld(t *testing.T, hasArchive bool) *world {
	time.Sleep(time.Until(catalogtest.Window.Add(2*time.Hour + 58*time.Minute)))
	w := &world{Fixture: catalogtest.New(t), t: t, inKafka: Topic{secret.id, []int64{0}}, pins: &framev1.PinSet{}}
	if hasArchive {
		w.archive = mem.New(mem.Options{Appends: 1, CreateOnAppend: true})
	}
	for _, topic := range []testTopic{secret, kept, undone} {
		w.pins.Partitions = append(w.pins.Partitions, topic.pin())
	}
	w.changePins(func(*framev1.PinSet) {})
	return w
}

func (topic testTopic) pin() *framev1.Pin {
	return &framev1.Pin{TopicId: topic.id[:], Topic: topic.name, BackedUp: true}
}

// changePins stores new pins in all zonal buckets. The first pin is that of secret.
func (w *world) changePins(change func(*framev1.PinSet)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change(w.pins)
	w.sequence++
	for zone := range w.Buckets {
		w.Put(zone, fmt.Sprint("c/pins/2-", w.sequence), catalog.MarshalChecksummed(w.pins))
	}
}

func (w *world) setKafka(topic Topic) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.inKafka = topic
}

func (w *world) describe(context.Context) (Topic, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.inKafka, nil
}

func (w *world) pinDeletion(topic testTopic) {
	w.changePins(func(set *framev1.PinSet) {
		set.DeletedTopics = append(set.DeletedTopics, &framev1.DeletedTopic{TopicId: topic.id[:]})
	})
}

func (w *world) pinLogStart(offset int64) {
	w.changePins(func(set *framev1.PinSet) {
		set.Partitions[0].LogStartOffset = offset
		set.Partitions[0].FirstRequiredOffset = offset
	})
}

// deleteTopics deletes secret and undone.
func (w *world) deleteTopics() {
	w.setKafka(Topic{})
	w.pinDeletion(secret)
	w.pinDeletion(undone)
}

func (w *world) deleteRecords(before int64) {
	w.setKafka(Topic{secret.id, []int64{before}})
	w.pinLogStart(before)
}

// section returns consecutive batches of a topic. Each has the given number of records, and the label of its first offset.
func (w *world) section(topic testTopic, first int64, batches, records int) frame.Section {
	var data []byte
	next := first
	for range batches {
		data = append(data, segmenttest.BatchOf(fmt.Appendf(nil, "%s-%d;", topic.label, next), next, int32(records), 0, 5)...)
		next += int64(records)
	}
	s := w.Section(0, data, first, next-1)
	s.Entry.Topic = topic.name
	s.Entry.TopicId = topic.id[:]
	return s
}

func (w *world) record(topic testTopic, offset int64) frame.Section {
	return w.section(topic, offset, 1, 1)
}

// putWindows stores one record of secret, kept and undone in each of the first minutes.
func (w *world) putWindows(minutes int64, mutate catalogtest.Mutation) {
	for n := range minutes {
		w.Opened = catalogtest.Window.Add(time.Duration(n) * time.Minute)
		w.PutFrame(mutate, w.record(secret, n), w.record(kept, n), w.record(undone, n))
	}
}

// encode returns a frame of the fixture's broker.
func (w *world) encode(sections ...frame.Section) []byte {
	f, err := frame.Encode(frame.Identity{ClusterID: cluster, BrokerID: w.Broker, Incarnation: w.Incarnation}, sections)
	require.NoError(w.t, err)
	return f.Bytes
}

// firstWindow is the window of catalogtest.Window.
var firstWindow = frame.Window{Broker: catalogtest.Broker, Incarnation: catalogtest.Incarnation, Start: catalogtest.Window}

// move copies all records of a window into a window of the archive, and deletes the source, as GC does.
func (w *world) move(from, to frame.Window) {
	zones, archiveZone := w.zones(unwrapped)
	compactor, err := compact.New(zones, "", archiveZone)
	require.NoError(w.t, err)
	listed, err := catalog.ListWindow(w.t.Context(), compactor.Source(), from.Dir(cluster))
	require.NoError(w.t, err)
	_, err = compactor.Compact(w.t.Context(), compact.Sources{Objects: listed.Objects}, to.Dir(cluster), func(*framev1.Entry) bool { return true })
	require.NoError(w.t, err)
	for _, b := range w.allBuckets() {
		_, err := b.Delete(w.t.Context(), listed.Names())
		require.NoError(w.t, err)
	}
}

// wrapper decorates the buckets of one process.
type wrapper func(backends.Bucket) backends.Bucket

func unwrapped(b backends.Bucket) backends.Bucket { return b }

func (w *world) zones(wrap wrapper) (zones []backends.Zone, archiveZone *backends.Zone) {
	for _, z := range w.Zones() {
		zones = append(zones, backends.Zone{Name: z.Name, Bucket: wrap(z.Bucket)})
	}
	if w.archive != nil {
		archiveZone = &backends.Zone{Name: "archive", Bucket: wrap(w.archive)}
	}
	return zones, archiveZone
}

// stores returns the zonal buckets, and both tiers, as the daemon reads them.
func (w *world) stores(wrap wrapper) (zonal *quorum.Bucket, all catalog.Store) {
	zones, archiveZone := w.zones(wrap)
	zonal, err := quorum.New(zones, quorum.Relaxed)
	require.NoError(w.t, err)
	if archiveZone == nil {
		return zonal, zonal
	}
	regional, err := quorum.New([]backends.Zone{*archiveZone}, quorum.Relaxed)
	require.NoError(w.t, err)
	return zonal, &archive.TieredBucket{Bucket: zonal, Archive: regional}
}

// command is one run of an erasure of secret.
type command struct {
	Options
	rounds []Round
	// afterRound, if set, is called after each round.
	afterRound func(Round)
}

func (*command) Requested(Topic)            {}
func (*command) Disagreed(error, time.Time) {}
func (*command) Pausing(Round, time.Time)   {}

func (c *command) Searched(r Round) {
	c.rounds = append(c.rounds, r)
	if c.afterRound != nil {
		c.afterRound(r)
	}
}

func (w *world) newCommand(wrap wrapper) *command {
	c := &command{Options: Options{ClusterID: cluster, Topic: secret.name, Describe: w.describe, Pause: MinPause}}
	c.Zones, c.Archive = w.zones(wrap)
	c.Observer = c
	return c
}

func (c *command) run(ctx context.Context) error {
	eraser, err := New(c.Options)
	if err != nil {
		return err
	}
	return eraser.Run(ctx)
}

func (w *world) erase() error { return w.newCommand(unwrapped).run(w.t.Context()) }

// inBackground runs a loop until the end of the test, and then lets its abandoned requests end.
func (w *world) inBackground(loop func(context.Context)) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { loop(ctx) })
	w.t.Cleanup(func() {
		cancel()
		running.Wait()
		time.Sleep(MinPause)
	})
}

// startGC starts the collector of a broker that leads nothing. It adopts the brokers that are not live, if its ID is the lowest.
func (w *world) startGC(broker int32, live []int32, wrap wrapper, onRetained func(gc.Retained)) {
	opts := gc.Options{
		ClusterID: cluster, BrokerID: broker, Quorum: 2, Incarnation: catalogtest.Incarnation, Retention: retention, MaxOpenTime: maxOpenTime,
		Clock: incarnation.NewClock(time.Now()), OnRetained: onRetained,
		Report: func() pins.Report { return pins.Report{Pins: &framev1.PinSet{}, LiveBrokers: live} },
	}
	opts.Zones, opts.Archive = w.zones(wrap)
	opts.Zonal, opts.Store = w.stores(wrap)
	var err error
	opts.Compactor, err = compact.New(opts.Zones, "", opts.Archive)
	require.NoError(w.t, err)
	w.inBackground(gc.New(opts).Run)
}

func (w *world) newRepairer(wrap wrapper) *repair.Repairer {
	zones, _ := w.zones(wrap)
	repairer, err := repair.New(repair.Options{Zones: zones, ClusterID: cluster, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(w.t, err)
	return repairer
}

func (w *world) allBuckets() []backends.Bucket {
	if w.archive == nil {
		return w.Buckets[:]
	}
	return append(w.Buckets[:], w.archive)
}

// objects returns the content of every object, by its bucket's index and its name.
func (w *world) objects() map[string][]byte {
	all := map[string][]byte{}
	ctx := context.Background()
	for i, b := range w.allBuckets() {
		for o, err := range b.List(ctx, "") {
			assert.NoError(w.t, err)
			content := make([]byte, o.Size)
			if b.ReadAt(ctx, o.Name, content, 0) == nil { // A daemon may have just deleted it.
				all[fmt.Sprint(i, " ", o.Name)] = content
			}
		}
	}
	return all
}

var labels = regexp.MustCompile(`([A-Z]+)-(\d+);`)

// grep is the oracle. It returns the sorted offsets whose labels are anywhere in the bytes of any bucket.
func (w *world) grep(topic testTopic) []int64 {
	offsets := map[int64]bool{}
	for _, content := range w.objects() {
		for _, match := range labels.FindAllSubmatch(content, -1) {
			if offset, _ := strconv.ParseInt(string(match[2]), 10, 64); string(match[1]) == topic.label {
				offsets[offset] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(offsets))
}

// readTopics returns the topics that the recovery commands find.
func (w *world) readTopics() map[catalog.TopicID]inventory.Topic {
	_, store := w.stores(unwrapped)
	topics, err := inventory.Read(w.t.Context(), catalog.New(cluster, store, func(catalog.Partition) bool { return true }), retention)
	require.NoError(w.t, err)
	byID := map[catalog.TopicID]inventory.Topic{}
	for _, topic := range topics {
		byID[topic.ID] = topic
	}
	return byID
}

// readable returns the first offsets of the batches that a recovery can read.
func (w *world) readable(topic testTopic) (offsets []int64) {
	_, store := w.stores(unwrapped)
	selection := []logreader.Selection{{Log: &w.readTopics()[topic.id].Logs[0], Range: storedlog.Range{Last: storedlog.MaxOffset}}}
	require.NoError(w.t, logreader.Read(w.t.Context(), store, selection, func(_ int, c logreader.Chunk) error {
		for _, header := range recordbatch.All(c.Batches) {
			offsets = append(offsets, header.BaseOffset)
		}
		return c.Lost
	}))
	return offsets
}

// upTo returns the offsets from 0 to end, exclusive.
func upTo(end int64) (offsets []int64) {
	for offset := range end {
		offsets = append(offsets, offset)
	}
	return offsets
}

// requireErased checks the result of an erasure of the topic secret after putWindows, both now and when any copy must have arrived.
func (w *world) requireErased(minutes int64) {
	w.t.Helper()
	require.Empty(w.t, w.grep(secret))
	time.Sleep(compact.Timeout)
	require.Empty(w.t, w.grep(secret), "a copy has arrived after the success")
	require.Equal(w.t, upTo(minutes), w.readable(kept))
	require.Equal(w.t, upTo(minutes), w.readable(undone))
	require.NotContains(w.t, w.readTopics(), secret.id)
}

// hookedBucket calls its hooks, which may be nil, before the requests.
type hookedBucket struct {
	backends.Bucket
	beforeList func(dir string)
	// beforeDelete and beforeCopy concern only data objects.
	beforeDelete, beforeCopy func()
}

func (h hookedBucket) wrap(b backends.Bucket) backends.Bucket {
	h.Bucket = b
	return h
}

func isData(name string) bool {
	_, _, err := frame.ParseName(name)
	return err == nil
}

func (h hookedBucket) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	if h.beforeList != nil {
		h.beforeList(dir)
	}
	return h.Bucket.List(ctx, dir)
}

func (h hookedBucket) Delete(ctx context.Context, names []string) ([]string, error) {
	if h.beforeDelete != nil && slices.ContainsFunc(names, isData) {
		h.beforeDelete()
	}
	return h.Bucket.Delete(ctx, names)
}

func (h hookedBucket) Create(ctx context.Context, name string) (backends.Writer, error) {
	if h.beforeCopy == nil || !isData(name) {
		return h.Bucket.Create(ctx, name)
	}
	return &hookedWriter{bucket: h, name: name}, nil
}

// hookedWriter creates its object with the first Append, so a delete before that has no effect on it.
type hookedWriter struct {
	bucket hookedBucket
	name   string
	writer backends.Writer
}

func (w *hookedWriter) Append(ctx context.Context, p []byte, crc uint32) (err error) {
	if w.writer == nil {
		w.bucket.beforeCopy()
		w.writer, err = w.bucket.Bucket.Create(ctx, w.name)
	}
	if err != nil {
		return err
	}
	return w.writer.Append(ctx, p, crc)
}

func (*hookedWriter) Close(context.Context) error { return nil }
