package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/daemon"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/scale"
	"github.com/walbridge/walbridge/internal/sleep"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/rpc/agenttest"
)

const (
	pinsPeers, pinsPerBroker, pinsPerTopic = 89, 2000, 20
	// pinsAge is the sequence number of a broker that has stored pins for two days.
	pinsAge = 2 * 24 * 3600
)

// pinsBed is a real daemon with a modeled agent, beside the pins of modeled brokers.
type pinsBed struct {
	buckets []*s3test.Server
	daemon  *daemon.Daemon
	history agenttest.History
}

// pinsUse is what a daemon has used since its start.
type pinsUse struct {
	cpu       time.Duration
	readBytes int64
}

// scalePinsPart measures a daemon beside the pins of 89 other brokers, and one beside none. Every broker stores its pins each minute.
func scalePinsPart(t *trial) []Row {
	const minutes = 2
	large, control := startPinsBed(t, pinsPeers), startPinsBed(t, 0)
	t.sleep(70 * time.Second) // The first passes read every object.
	busy := new(machine).measureBusy(t)
	largeBefore, controlBefore := large.use(t), control.use(t)
	t.sleep(minutes * time.Minute)
	largeAfter, controlAfter := large.use(t), control.use(t)

	status, err := large.daemon.Client().GetStatus(t.ctx, &walbridgev1.GetStatusRequest{})
	require.NoError(t, err)
	require.Empty(t, status.GetWaitingFor()+status.GetGc().GetBackupError())
	peak, err := process.PeakMemory(large.daemon.PID())
	require.NoError(t, err)
	return []Row{{
		Name: "scale.pins_cpu_s", Unit: "CPU-seconds a minute", Busy: busy(),
		Value: (largeAfter.cpu - largeBefore.cpu).Seconds() / minutes, Baseline: (controlAfter.cpu - controlBefore.cpu).Seconds() / minutes,
		Note: fmt.Sprintf("beside %d brokers with %d partitions each, it reads %.0f MB a minute, and its peak memory is %d MiB",
			pinsPeers, pinsPerBroker, float64(largeAfter.readBytes-largeBefore.readBytes)/1e6/minutes, peak>>20),
	}}
}

func startPinsBed(t *trial, peers int32) *pinsBed {
	buckets, daemons := startDaemons(t, 1, 1)
	b := &pinsBed{buckets: buckets, daemon: daemons[0], history: agenttest.History{Start: time.Now().Add(-time.Hour)}}
	for peer := range peers {
		b.storePeer(peer, 0)
		b.storePeer(peer, pinsAge)
	}
	t.background(b.runAgent)
	if peers > 0 {
		t.background(func(ctx context.Context) error {
			for write := int32(0); sleep.For(ctx, time.Minute/time.Duration(peers)) == nil; write++ {
				b.storePeer(write%peers, pinsAge+60*int64(1+write/peers))
			}
			return nil
		})
	}
	return b
}

func (b *pinsBed) storePeer(peer int32, sequence int64) {
	broker := scale.LeaderID + 1 + peer
	set := &framev1.PinSet{Partitions: modeledPins(broker), ReportedAtMs: time.Now().UnixMilli(), Mark: b.history.Mark(b.history.End())}
	content := catalog.MarshalChecksummed(set)
	for _, bucket := range b.buckets {
		bucket.Store(fmt.Sprintf("%s/pins/%d-%d", scale.ClusterID, broker, sequence), content, nil)
	}
}

// runAgent reports every second: all pins if the daemon asks for them, and otherwise that none has changed.
func (b *pinsBed) runAgent(ctx context.Context) error {
	var response *walbridgev1.ReportAgentResponse
	for sleep.For(ctx, time.Second) == nil {
		pins := &walbridgev1.RetentionPins{LiveBrokers: []int32{scale.LeaderID}, ReportedAtMs: time.Now().UnixMilli()}
		report := &walbridgev1.AgentReport{ChangedPins: pins}
		if !response.GetAcceptsChangedPins() {
			pins.Partitions = modeledPins(scale.LeaderID)
			report = &walbridgev1.AgentReport{RetentionPins: pins}
		}
		var err error
		response, err = b.daemon.Client().ReportAgent(ctx, &walbridgev1.ReportAgentRequest{
			Report: report, Process: b.history.Describe(&walbridgev1.BrokerProcess{}, response.GetMarkOffsets()),
		})
		if err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}

func (b *pinsBed) use(t *trial) pinsUse {
	cpu, err := process.CPUTime(b.daemon.PID())
	require.NoError(t, err)
	use := pinsUse{cpu: cpu}
	for _, bucket := range b.buckets {
		use.readBytes += bucket.Bytes(s3test.GetObject)
	}
	return use
}

// modeledPins returns the pins of the partitions that a broker leads, each after a few elections.
func modeledPins(broker int32) (pins []*framev1.Pin) {
	const start, end = 5_000_000, 9_000_000
	for i := range int32(pinsPerBroker) {
		topic := uint64(broker*pinsPerBroker + i/pinsPerTopic)
		pins = append(pins, &framev1.Pin{
			TopicId: binary.BigEndian.AppendUint64([]byte("modeled-"), topic), Topic: fmt.Sprintf("department.service.events-%d", topic),
			Partition: i % pinsPerTopic, PartitionCount: pinsPerTopic, LeaderEpoch: 7, CommittedEpoch: 7, Selected: true, BackedUp: true,
			LogStartOffset: start, FirstRequiredOffset: start, RestoreStartOffset: new(int64(start)), HighWatermark: end,
			ReportedAtMs: time.Now().UnixMilli(), Uploaded: &framev1.UploadedRange{StartOffset: start, EndOffset: end, LocalLogStartOffset: start},
			RecentEpochs: []*framev1.EpochStart{{Epoch: 5, StartOffset: start}, {Epoch: 7, StartOffset: end - 1000}},
		})
	}
	return pins
}
