package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/daemon"
	"github.com/walbridge/walbridge/integration/harness/hostile"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/scale"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/integration/harness/testca"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/cost/costmodel"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
	"github.com/walbridge/walbridge/server/relay/pointer"
)

// timeScale is the factor by which a time-scaled run is slower. The Makefile builds the daemon for it.
const timeScale = 5

// daemonGroup measures the daemons of a leader and its followers over HTTPS. Package scale replaces the brokers.
func daemonGroup(t *trial) []Row {
	const pause = 500 * time.Millisecond
	small := runRig(t, scale.Workload{Brokers: 3, Rate: 20e6, Duration: 22 * time.Second}, 0)
	large := runRig(t, scale.Workload{Brokers: 90, Rate: 30e6, Duration: 5 * time.Second, TimeScale: timeScale}, 0)
	backlog := runRig(t, scale.Workload{Brokers: 3, Rate: 100e6, Duration: 6 * time.Second, TimeScale: timeScale}, pause)
	for _, r := range []rigRun{small, large} {
		assert.GreaterOrEqual(t, r.viaStore(), minViaStore, "%d brokers: the share of the bytes that used the store", r.Brokers)
	}
	return []Row{
		small.row("daemon.cpu", "CPU-s/GB", small.cpu/small.produced()*1e9),
		small.row("daemon.allocs_per_mb", "allocations", small.allocations/small.produced()*1e6),
		large.row("daemon.cpu/90-brokers", "CPU-s/GB", large.cpu/large.produced()*1e9),
		backlog.row("daemon.catch_up_seconds", "s", backlog.Recovery(rigWarmUp, rigWarmUp+pause).Seconds()),
		backlog.row("daemon.rss", "MiB", max(small.peakRSS, large.peakRSS, backlog.peakRSS)/(1<<20)),
		measureAttacks(t),
	}
}

// measureAttacks returns the upload p99 during the worst attack of a hostile local client. The baseline is the p99
// without an attack, from the same rounds. Both are medians over the rounds.
func measureAttacks(t *trial) Row {
	const (
		clusterID       = "cluster"
		rounds          = 3
		uploadsPerRound = 300
	)
	// The buckets are in memory, because a shared disk can delay every upload by hundreds of milliseconds.
	d, err := daemon.New(t.ctx, daemon.Config{Dir: t.tempDir(testbed.TmpfsDir()), ClusterID: clusterID, BrokerID: 1})
	require.NoError(t, err)
	t.stopWith(d.Close)
	require.NoError(t, d.Start(t.ctx))
	target := hostile.Target{Daemon: d, ClusterID: clusterID}
	_, err = target.Upload(t.ctx, uploadsPerRound) // warm-up
	require.NoError(t, err)

	var worst Row
	for _, attack := range hostile.Attacks {
		busy := (&machine{}).measureBusy(t)
		baseline, attacked := interleave(rounds, false, true, func(isAttacked bool) float64 {
			var latencies []time.Duration
			if isAttacked {
				latencies, err = target.UploadDuring(t.ctx, attack, uploadsPerRound)
			} else {
				latencies, err = target.Upload(t.ctx, uploadsPerRound)
			}
			require.NoError(t, err)
			slices.Sort(latencies)
			return millis(latencies[len(latencies)*99/100])
		})
		row := medianRow("daemon.p99_under_attack", "ms", attacked, baseline)
		logf("%s: p99 %s ms, against %.0f ms without an attack", attack.Name, formatValue(row.Value, row.Spread), row.Baseline)
		if row.Value > worst.Value {
			worst = row
			worst.Busy = busy()
			worst.Note = "the worst attack: " + attack.Name
		}
	}
	return worst
}

// rigWarmUp is the unscaled time before the measurement, and before a pause.
const rigWarmUp = 2 * time.Second

// rig has one daemon in each zone. That of a follower's zone does the work of all followers there.
type rig struct {
	*scale.Leader
	daemons []*daemon.Daemon
	buckets []*s3test.Server
	// batch is a record batch with one record. All batches of the run are copies of it with another offset.
	batch []byte
}

// rigRun holds the totals of all daemons after the warm-up, and the highest peak RSS in bytes.
type rigRun struct {
	*scale.Leader
	rigCounters
	seconds, busy, peakRSS float64
}

type rigCounters struct{ cpu, allocations, records, inline, writes, reads, connections float64 }

func (r rigRun) produced() float64 { return r.records / crossAZFollowers }
func (r rigRun) viaStore() float64 { return 1 - r.inline/r.records }

func (r rigRun) row(name, unit string, value float64) Row {
	return Row{Name: name, Unit: unit, Value: value, Busy: r.busy, Note: fmt.Sprintf(
		"%.0f MB/s, %.3f via store, %.0f PUT/s, %.0f GET/s, %.0f new connections, p50 %.0f ms", r.produced()/r.seconds/1e6, r.viaStore(),
		r.writes/r.seconds, r.reads/r.seconds, r.connections, millis(r.Latency(rigWarmUp, r.Duration, 0.5)))}
}

// runRig runs a workload with new daemons. A follower pauses after the warm-up, if pause is set.
func runRig(t *trial, w scale.Workload, pause time.Duration) (run rigRun) {
	t.scope(func(t *trial) {
		r := startRig(t, scale.NewLeader(w))
		scaled := func(d time.Duration) time.Duration { return d * time.Duration(r.TimeScale) }
		t.background(func(ctx context.Context) error { return r.Run(ctx, r) })
		t.sleep(scaled(rigWarmUp))
		r.Pause(pause)
		busy, before := (&machine{}).measureBusy(t), r.counters(t)
		t.sleep(scaled(r.Duration - rigWarmUp))
		after := r.counters(t)
		run = rigRun{Leader: r.Leader, seconds: (r.Duration - rigWarmUp).Seconds(), busy: busy(), rigCounters: rigCounters{
			after.cpu - before.cpu, after.allocations - before.allocations, after.records - before.records,
			after.inline - before.inline, after.writes - before.writes, after.reads - before.reads,
			after.connections - before.connections,
		}}
		t.sleep(time.Second) // The followers get the last batches.
		for _, d := range r.daemons {
			proc, err := procfs.NewProc(d.PID())
			require.NoError(t, err)
			status, err := proc.NewStatus()
			require.NoError(t, err)
			run.peakRSS = max(run.peakRSS, float64(status.VmHWM))
		}
	})
	plan, _ := scale.Scenario{}.Policy().Forecast(costmodel.NewLoad(w.Flows(), w.Fetchers), latency.Express.Medians)
	logf("%d brokers: %.2f cores, against %.2f in the cost model", w.Brokers, run.cpu/run.seconds, plan.Cores())
	return run
}

func (r *rig) counters(t *trial) rigCounters {
	traffic := r.Traffic()
	c := rigCounters{records: traffic.Records, inline: traffic.Inline}
	for i, d := range r.daemons {
		cpu, err := process.CPUTime(d.PID())
		require.NoError(t, err)
		allocations, err := d.Metric(t.ctx, "go_memstats_mallocs_total")
		require.NoError(t, err)
		c.cpu, c.allocations, c.connections = c.cpu+cpu.Seconds(), c.allocations+allocations, c.connections+float64(r.buckets[i].Connections())
		c.writes, c.reads = c.writes+float64(r.buckets[i].Calls(s3test.PutObject)), c.reads+float64(r.buckets[i].Calls(s3test.GetObject))
	}
	return c
}

func startRig(t *trial, leader *scale.Leader) *rig {
	r := &rig{Leader: leader}
	r.batch = segmenttest.BatchOf(make([]byte, r.BatchSize-segmenttest.Overhead), 0, 1, 0, 0)
	r.buckets, r.daemons = startDaemons(t, 3, r.TimeScale)
	r.startSession(t)
	t.sleep(time.Second) // The leader's daemon opens its writers.
	return r
}

// startDaemons starts a fake S3 Express bucket in each of three zones, and a daemon in count of them.
func startDaemons(t *trial, count, timeScale int) (buckets []*s3test.Server, daemons []*daemon.Daemon) {
	dir := t.tempDir(testbed.TmpfsDir())
	certificate, bundle := testca.New(t).Issue(t, "buckets", "127.0.0.1"), filepath.Join(dir, "buckets.pem")
	require.NoError(t, os.WriteFile(bundle, certificate.CertPEM, 0o644))
	cfg := daemon.Config{ClusterID: scale.ClusterID, URLs: map[string]string{}, Env: []string{
		"AWS_ACCESS_KEY_ID=" + s3test.AccessKey, "AWS_SECRET_ACCESS_KEY=" + s3test.SecretKey, "AWS_CA_BUNDLE=" + bundle,
	}}
	if timeScale > 1 {
		var err error
		cfg.Binary, err = artifact.ScaledDaemon(timeScale)
		require.NoError(t, err)
	}
	for i := range int32(3) {
		bucket, err := s3test.Start(s3test.Options{
			Bucket: fmt.Sprintf("walbridge--use1-az%d--x-s3", i+1), Certificate: &certificate.TLS,
			Profile: latency.Express.Scaled(timeScale), Keep: 256 << 20,
		})
		require.NoError(t, err)
		t.stopWith(bucket.Close)
		buckets = append(buckets, bucket)
		cfg.URLs[scale.Rack(scale.LeaderID+i)] = fmt.Sprintf("s3://%s?region=%s&endpoint=%s", bucket.Bucket(), s3test.Region, bucket.URL())
	}
	for i := range count {
		cfg.BrokerID = scale.LeaderID + i
		rack := scale.Rack(int32(cfg.BrokerID))
		cfg.Dir, cfg.YAML = filepath.Join(dir, rack), "local_zone: "+rack+"\n"
		d, err := daemon.New(t.ctx, cfg)
		require.NoError(t, err)
		t.stopWith(d.Close)
		require.NoError(t, d.Start(t.ctx))
		daemons = append(daemons, d)
	}
	return buckets, daemons
}

// records returns the record batches of a section.
func (r *rig) records(s scale.Section) []byte {
	const baseOffsetBytes = 8
	records := make([]byte, 0, (s.To-s.From)*r.BatchSize)
	for offset := s.From; offset < s.To; offset++ {
		records = binary.BigEndian.AppendUint64(records, uint64(offset))
		records = append(records, r.batch[baseOffsetBytes:]...)
	}
	return records
}

// startSession connects the leader to its daemon. A failure shows as inline records.
func (r *rig) startSession(t *trial) {
	t.background(func(ctx context.Context) error {
		stream, err := walbridgev1.NewAgentServiceClient(r.daemons[0].Conn()).Session(ctx)
		if err != nil {
			return err
		}
		go func() {
			for request, recvErr := r.Recv(ctx); recvErr == nil && stream.Send(request) == nil; {
				request, recvErr = r.Recv(ctx)
			}
		}()
		for response, recvErr := stream.Recv(); recvErr == nil && r.Send(response) == nil; {
			response, recvErr = stream.Recv()
		}
		return nil
	})
}

// Copy implements [scale.Daemons].
func (r *rig) Copy(ctx context.Context, sections []scale.Section) (pointers []pointer.Pointer) {
	type request = walbridgev1.CopyLogSegmentDataRequest
	anyID, _ := r.Topic(0)
	header := &walbridgev1.CopyHeader{
		CombinedSegmentId: anyID,
		Durability:        walbridgev1.Durability_DURABILITY_RELAY,
	}
	for _, s := range sections {
		id, topic := r.Topic(s.Partition)
		header.Readers = append(header.Readers, &walbridgev1.Readers{Ids: s.Readers})
		header.Entries = append(header.Entries, &framev1.Entry{
			TopicId: id, Topic: topic, Partition: int32(s.Partition), SegmentId: anyID, LogDirId: anyID, Restorable: true,
			Lineage: []*framev1.EpochStart{{}}, BaseOffset: int64(s.From), LastOffset: int64(s.To - 1),
			Length: uint32((s.To - s.From) * r.BatchSize), SegmentBytes: 1 << 30,
		})
	}
	stream, err := r.daemons[0].Client().CopyLogSegmentData(ctx)
	if err != nil {
		return nil
	}
	// The response has the errors of Send.
	_ = stream.Send(&request{Payload: &walbridgev1.CopyLogSegmentDataRequest_Header{Header: header}})
	trailer := &walbridgev1.CopyTrailer{}
	for _, s := range sections {
		records := r.records(s)
		trailer.Crc32C = append(trailer.Crc32C, backends.Checksum(records))
		for chunk := range slices.Chunk(records, shimChunkBytes) {
			_ = stream.Send(&request{Payload: &walbridgev1.CopyLogSegmentDataRequest_Chunk{Chunk: chunk}})
		}
	}
	_ = stream.Send(&request{Payload: &walbridgev1.CopyLogSegmentDataRequest_Trailer{Trailer: trailer}})
	response, err := stream.CloseAndRecv()
	if err != nil && ctx.Err() == nil {
		logf("copy: %v", err)
	}
	object, err := pointer.ParseObject(response.GetLocation())
	if err != nil {
		return nil
	}
	for _, e := range response.GetSections() {
		pointers = append(pointers, pointer.Pointer{Object: object, Position: int(e.GetPosition()), Length: int(e.GetLength())})
	}
	return pointers
}

// Fetch implements [scale.Daemons].
func (r *rig) Fetch(ctx context.Context, follower int32, pointers []pointer.Pointer) (int, error) {
	request, indexes := &walbridgev1.FetchLogSegmentRequest{}, map[*pointer.Object]uint32{}
	for _, p := range pointers {
		if _, ok := indexes[p.Object]; !ok {
			encoded, err := p.Object.Marshal()
			if err != nil {
				return 0, err
			}
			indexes[p.Object], request.Locations = uint32(len(request.Locations)), append(request.Locations, encoded)
		}
		request.Sections = append(request.Sections, &walbridgev1.SectionRange{
			LocationIndex: indexes[p.Object], Position: uint32(p.Position), Length: uint32(p.Length),
		})
	}
	d := r.daemons[int(follower-scale.LeaderID)%len(r.daemons)]
	records, err := d.Client().Fetch(ctx, request)
	return len(records), err
}
