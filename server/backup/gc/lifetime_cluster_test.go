package gc_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"path"
	"slices"
	"sync/atomic"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/quorum"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/archive"
	"github.com/walbridge/walbridge/server/backup/compact"
	"github.com/walbridge/walbridge/server/backup/gc"
	"github.com/walbridge/walbridge/server/backup/pins"
	"github.com/walbridge/walbridge/server/backup/repair"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// This file has the model of Kafka and the agent for TestRandomLifetimes, and starts its daemons. Integer times are in minutes.

type topic struct {
	name                            string
	id                              [16]byte
	partitions                      []*partition
	retention, segment, recordBytes int

	isSelected, isReplicated, isTiered, isDeleted bool
	// isDeletionStored is set once a daemon has had the time to store the deletion. GC retains a topic whose deletion no agent saw.
	isDeletionStored bool
}

// record is the only record of its batch. Its ID is unique in the history.
type record struct {
	id     uint32
	epoch  int32
	minute int
}

// partition gets a record in each minute in which its leader runs.
type partition struct {
	topic *topic
	id    int32
	// segmentPhase makes the segments of different partitions end at different times.
	segmentPhase int
	partitionState
	copies []*storedCopy
	// erasedBefore is the highest offset before which an erasure has been requested.
	erasedBefore int64
}

// partitionState is what the brokers and the controllers have on their disks.
type partitionState struct {
	leader  *host
	epoch   int32
	lineage []*framev1.EpochStart
	// log is indexed by offset.
	log []record
	// start is the log start offset, and tieredEnd the first offset that tiered storage lacks.
	start, tieredEnd int64
}

func (p *partition) String() string { return fmt.Sprintf("%s-%d", p.topic.name, p.id) }
func (p *partition) end() int64     { return int64(len(p.log)) }
func (p *partition) isOnline() bool { return p.leader.isUp && !p.topic.isDeleted }

func (p *partition) isReleased(c *storedCopy) bool {
	return p.topic.isDeleted || c.offset < p.start
}

func (p *partition) requires(c *storedCopy) bool {
	return !p.isReleased(c) && c.offset < p.end() && p.log[c.offset].id == c.recordID
}

func (p *partition) elect(leader *host) {
	p.leader = leader
	p.epoch++
	p.lineage = slices.DeleteFunc(slices.Clone(p.lineage), func(e *framev1.EpochStart) bool { return e.GetStartOffset() >= p.end() })
	p.lineage = append(p.lineage, &framev1.EpochStart{Epoch: p.epoch, StartOffset: p.end()})
}

// applyRetention deletes and tiers whole segments.
func (p *partition) applyRetention(minute int) {
	segmentEnd := func(offset int64) int {
		length := p.topic.segment
		return (p.log[offset].minute+p.segmentPhase)/length*length + length - p.segmentPhase
	}
	for p.start < p.end() && segmentEnd(p.start)+p.topic.retention <= minute {
		p.start++
	}
	for p.topic.isTiered && p.tieredEnd < p.end() && segmentEnd(p.tieredEnd) < minute {
		p.tieredEnd++
	}
}

// updateCopies tells the oracle which copies Kafka has dropped.
func (p *partition) updateCopies(now time.Time) {
	for _, c := range p.copies {
		if c.droppedAt.IsZero() && !p.requires(c) {
			c.droppedAt = now
		}
		if !p.isReleased(c) {
			c.releasedAt = time.Time{}
		} else if c.releasedAt.IsZero() {
			c.releasedAt = now
		}
	}
}

// pin is that of an earlier agent, which releases the tiered records. GC must retain them nevertheless.
func (p *partition) pin(reportedAtMs int64) *framev1.Pin {
	return &framev1.Pin{
		TopicId: p.topic.id[:], Topic: p.topic.name, Partition: p.id, LeaderEpoch: p.epoch, LogStartOffset: p.start,
		FirstRequiredOffset: max(p.start, p.tieredEnd), HighWatermark: p.end(), BackedUp: p.topic.isSelected, ReportedAtMs: reportedAtMs,
	}
}

// host has a broker with its agent, and a daemon.
type host struct {
	id              int32
	isUp, isRetired bool
	// isZombie is set if the broker has not noticed that it is fenced, and so repeats its last report.
	isZombie bool
	// brokerStart and daemonStart are the minutes from which the broker and the daemon run again.
	brokerStart, daemonStart int
	// daemon is nil while none runs.
	daemon      *process
	incarnation uint32
	clockSkew   time.Duration

	// uploads is the agent's checkpoint.
	uploads map[*partition]uploadPosition
	// knownTopics has the topics that the agent has seen, and missingSince the minute in which it saw each deletion.
	knownTopics  map[*topic]bool
	missingSince map[*topic]int
}

type uploadPosition struct{ next, start int64 }

// process is one run of a daemon.
type process struct {
	host      *host
	ctx       context.Context
	kill      func()
	clock     incarnation.Clock
	collector *gc.Collector
	report    atomic.Pointer[pins.Report]
	// requestsUntilCrash is 0 if no crash is planned.
	requestsUntilCrash int
	// deletionMinutes counts the minutes with healthy buckets in which the daemon has known of each deletion.
	deletionMinutes map[*topic]int

	// openObjects has the replicas of the object that the daemon appends to.
	openObjects [archiveIndex]*judgedObject
	openName    string
	openedAt    time.Time
}

func (d *process) countRequest() {
	d.requestsUntilCrash--
	if d.requestsUntilCrash == 0 {
		d.kill()
	}
}

func (h *history) liveHosts() []*host {
	return slices.DeleteFunc(slices.Clone(h.hosts), func(b *host) bool { return !b.isUp })
}

// partitions returns the partitions of the topics that exist.
func (h *history) partitions() (all []*partition) {
	for _, t := range h.topics {
		if !t.isDeleted {
			all = append(all, t.partitions...)
		}
	}
	return all
}

func (h *history) addHost(id int32) *host {
	b := &host{id: id, uploads: map[*partition]uploadPosition{}}
	h.hosts = append(h.hosts, b)
	h.startBroker(b)
	return b
}

// addTopic adds a topic with random settings.
func (h *history) addTopic() *topic {
	t := &topic{
		name:         fmt.Sprint("topic", len(h.topics)),
		retention:    pick(h, 2*hour, day, day, 2*day, 3*day, 7*day),
		segment:      pick(h, hour, 5*hour, day),
		recordBytes:  pick(h, 4, 4, 200, 1500),
		isSelected:   true,
		isReplicated: h.random.IntN(3) > 0,
		isTiered:     h.random.IntN(6) == 0,
	}
	copy(t.id[:], t.name)
	for id := range 1 + h.random.Int32N(3) {
		p := &partition{topic: t, id: id, segmentPhase: h.random.IntN(t.segment), partitionState: partitionState{epoch: -1}}
		p.elect(pick(h, h.liveHosts()...))
		t.partitions = append(t.partitions, p)
	}
	h.topics = append(h.topics, t)
	return t
}

func (h *history) startBroker(b *host) {
	b.isUp = true
	b.isZombie = false
	b.knownTopics = map[*topic]bool{}
	b.missingSince = map[*topic]int{}
	for _, p := range h.partitions() {
		if p.leader == b || (p.topic.isReplicated && !p.leader.isUp) {
			p.elect(b)
		}
	}
}

func (h *history) stopBroker(b *host, minutes int) {
	b.isUp = false
	b.brokerStart = h.minute + minutes
	live := h.liveHosts()
	for _, p := range h.partitions() {
		if p.leader == b && p.topic.isReplicated && len(live) > 0 {
			p.elect(pick(h, live...))
		}
	}
}

func (h *history) stopDaemon(b *host, minutes int) {
	if b.daemon != nil {
		b.daemon.kill()
	}
	b.daemon = nil
	b.daemonStart = h.minute + minutes
}

func (h *history) stopHost(b *host, minutes int) {
	h.stopBroker(b, minutes)
	h.stopDaemon(b, minutes)
}

// truncate ends a log at an offset, as after the loss of a disk.
func (h *history) truncate(p *partition, end int64, leader *host) {
	p.log = p.log[:end]
	p.start = min(p.start, end)
	p.tieredEnd = min(p.tieredEnd, end)
	for _, b := range h.hosts {
		delete(b.uploads, p)
	}
	p.elect(leader)
}

// reachableZones returns the indexes of the zonal buckets that accept writes.
func (h *history) reachableZones() (zones []int) {
	for i, b := range h.buckets[:archiveIndex] {
		if b.fault != down && b.fault != hanging {
			zones = append(zones, i)
		}
	}
	return zones
}

// startDaemon starts GC and repair, if the daemon can claim an incarnation.
func (h *history) startDaemon(b *host) {
	if len(h.reachableZones()) < 2 {
		return
	}
	b.incarnation++
	for _, i := range h.reachableZones() {
		h.buckets[i].put(incarnation.ClaimName(cluster, b.id, b.incarnation), "{}")
	}
	d := &process{host: b, clock: incarnation.NewClock(time.Now().Add(b.clockSkew)), deletionMinutes: map[*topic]int{}}
	d.report.Store(&pins.Report{})
	d.ctx, d.kill = context.WithCancel(h.t.Context())
	opts := h.gcOptions(d)
	repairer, err := repair.New(repair.Options{Zones: opts.Zones, ClusterID: cluster, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(h.t, err)
	opts.OnRetained = func(r gc.Retained) { repairer.Submit(repair.Plan(r)) }
	d.collector = gc.NewScaled(opts, shortDay, h.mergeBelowBytes)
	b.daemon = d

	// The first pass may precede the agent's first report, and the passes of two daemons may or may not overlap.
	delay := pick(h, 0, time.Millisecond, time.Duration(h.random.Int64N(int64(time.Minute))))
	h.running.Go(func() {
		time.Sleep(delay)
		d.collector.Run(d.ctx)
	})
	h.running.Go(func() { repairer.Run(d.ctx) })
}

func (h *history) gcOptions(d *process) gc.Options {
	opts := gc.Options{
		ClusterID: cluster, BrokerID: d.host.id, Quorum: 2, Clock: d.clock, Incarnation: d.host.incarnation,
		Retention: shortDay, MaxOpenTime: defaultOpenTime, Report: func() pins.Report { return *d.report.Load() },
	}
	for i, b := range h.buckets[:archiveIndex] {
		opts.Zones = append(opts.Zones, backends.Zone{Name: fmt.Sprint(i), Bucket: bucketClient{b, d}})
	}
	local := opts.Zones[d.host.id%archiveIndex].Name
	zones, err := quorum.New(opts.Zones, quorum.Options{Local: local})
	require.NoError(h.t, err)
	zonal := zones.Strict(cluster)
	opts.Zonal = zonal
	opts.Store = zonal
	if h.hasArchive {
		opts.Archive = &backends.Zone{Name: "archive", Bucket: bucketClient{h.buckets[archiveIndex], d}}
		regional, archiveErr := quorum.New([]backends.Zone{*opts.Archive}, quorum.Relaxed)
		require.NoError(h.t, archiveErr)
		opts.Store = &archive.TieredBucket{Bucket: zonal, Archive: regional}
	}
	opts.Compactor, err = compact.New(opts.Zones, local, opts.Archive)
	require.NoError(h.t, err)
	return opts
}

// reportPins follows the agent's PinReporter.
func (h *history) reportPins(b *host) {
	if !b.isUp {
		if b.daemon != nil && !b.isZombie {
			last := *b.daemon.report.Load()
			last.Age += time.Minute
			b.daemon.report.Store(&last)
		}
		return
	}
	report := &pins.Report{Pins: &framev1.PinSet{ReportedAtMs: time.Now().UnixMilli()}}
	for _, live := range h.liveHosts() {
		report.LiveBrokers = append(report.LiveBrokers, live.id)
	}
	for _, t := range h.topics {
		isJustDeleted := t.isDeleted && b.knownTopics[t]
		if isJustDeleted {
			b.missingSince[t] = h.minute
		}
		b.knownTopics[t] = !t.isDeleted
		since, isMissing := b.missingSince[t]
		if isMissing && h.minute-since <= day {
			report.Pins.DeletedTopics = append(report.Pins.DeletedTopics, &framev1.DeletedTopic{TopicId: t.id[:]})
			h.noteReportedDeletion(b.daemon, t)
		}
		for _, p := range t.partitions {
			if p.leader == b && (!t.isDeleted || (isJustDeleted && t.isSelected)) {
				report.Pins.Partitions = append(report.Pins.Partitions, p.pin(report.Pins.ReportedAtMs))
			}
		}
	}
	if b.daemon != nil {
		b.daemon.report.Store(report)
	}
}

func (h *history) noteReportedDeletion(d *process, t *topic) {
	if d == nil || slices.ContainsFunc(h.buckets, func(b *judgedBucket) bool { return b.fault != healthy }) {
		return
	}
	d.deletionMinutes[t]++
	if d.deletionMinutes[t] > 3 {
		t.isDeletionStored = true
	}
}

// upload stores a broker's new records in one frame.
func (h *history) upload(b *host) {
	d := b.daemon
	if d == nil || !b.isUp || len(h.reachableZones()) < 2 {
		return
	}
	zones := h.chooseObject(d)
	var sections []frame.Section
	for _, p := range h.partitions() {
		if p.leader == b && p.topic.isSelected {
			sections = append(sections, h.newSections(p, path.Dir(d.openName))...)
		}
	}
	if len(sections) == 0 {
		return
	}
	f, err := frame.Encode(frame.Identity{ClusterID: cluster, BrokerID: b.id, Incarnation: b.incarnation}, sections)
	require.NoError(h.t, err)
	var written [archiveIndex]*judgedObject
	for _, i := range zones {
		written[i] = d.openObjects[i]
		if written[i] == nil {
			written[i] = h.buckets[i].create(d.openName)
		}
		h.buckets[i].append(d.openName, written[i], f.Bytes)
	}
	d.openObjects = written
}

// chooseObject rolls the daemon's object if necessary, and returns the zones that get the next frame.
func (h *history) chooseObject(d *process) (zones []int) {
	zones = slices.DeleteFunc(h.reachableZones(), func(i int) bool {
		return d.openObjects[i] == nil || h.buckets[i].get(d.openName) != d.openObjects[i]
	})
	if !h.isAppendable || time.Since(d.openedAt) >= 3*time.Minute || len(zones) < 2 {
		id := frame.ObjectID{Broker: d.host.id, Incarnation: d.host.incarnation}
		id.ULID = ulid.MustNew(ulid.Timestamp(d.clock.Now()), ulid.DefaultEntropy())
		d.openObjects = [archiveIndex]*judgedObject{}
		d.openName = id.Name(cluster)
		d.openedAt = time.Now()
		zones = h.reachableZones()
	}
	if len(zones) == 3 && h.random.IntN(20) == 0 { // One bucket misses the rest of the object.
		missing := h.random.IntN(3)
		zones = slices.Delete(zones, missing, missing+1)
	}
	return zones
}

// newSections returns the records that a partition's leader has not uploaded, and registers their copies in the window dir. A new
// leader uploads its whole log, and so does a leader whose log start offset has decreased.
func (h *history) newSections(p *partition, dir string) (sections []frame.Section) {
	_, window, _ := frame.ParseWindow(dir)
	position := p.leader.uploads[p]
	offset := max(position.next, p.start)
	if p.start < position.start {
		offset = p.start
	}
	p.leader.uploads[p] = uploadPosition{p.end(), p.start}
	for offset < p.end() {
		first := offset
		var data []byte
		for ; offset < p.end() && p.log[offset].epoch == p.log[first].epoch; offset++ {
			payload := make([]byte, p.topic.recordBytes)
			binary.BigEndian.PutUint32(payload, p.log[offset].id)
			data = append(data, segmenttest.BatchOf(payload, offset, 1, p.log[offset].epoch, 5)...)
			key := copyKey{p.leader.id, p.log[offset].id}
			if h.copies[key] == nil {
				h.copies[key] = &storedCopy{copyKey: key, partition: p, offset: offset}
				p.copies = append(p.copies, h.copies[key])
			}
			h.copies[key].droppedAt = time.Time{}
			h.copies[key].uploads = append(h.copies[key].uploads, window)
		}
		id := p.topic.id[:]
		sections = append(sections, frame.Section{Chunks: [][]byte{data}, Entry: &framev1.Entry{
			TopicId: id, Topic: p.topic.name, Partition: p.id, SegmentId: id, LogDirId: id, Restorable: true,
			LeaderEpoch: p.epoch, Lineage: p.lineage, BaseOffset: first, LastOffset: offset - 1, LogStartOffset: p.start,
			SegmentBytes: 1 << 30, Length: uint32(len(data)), Crc32C: backends.Checksum(data),
		}})
	}
	return sections
}
