package rpc

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// The agent of a fenced broker keeps reporting, but without pins.
func TestPinsAgeWhileTheBrokerIsFenced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Service
		s.agent.record(&walbridgev1.ReportAgentRequest{Report: &walbridgev1.AgentReport{RetentionPins: &walbridgev1.RetentionPins{}}}, false)
		time.Sleep(time.Minute)
		s.agent.record(&walbridgev1.ReportAgentRequest{Report: &walbridgev1.AgentReport{}}, false)
		pins, age := s.RetentionPins()
		require.NotNil(t, pins)
		require.Equal(t, time.Minute, age)
	})
}

// pinsAt returns pins with the given high watermark of each partition.
func pinsAt(timeMs int64, highWatermarks map[int32]int64) *walbridgev1.RetentionPins {
	pins := &walbridgev1.RetentionPins{ReportedAtMs: timeMs}
	for partition, offset := range highWatermarks {
		pins.Partitions = append(pins.Partitions, &framev1.Pin{TopicId: []byte("t"), Partition: partition, HighWatermark: offset})
	}
	return pins
}

// sendReport passes a report of a process to the state, and returns whether the next one may have only the changed pins.
func sendReport(a *agentState, process string, report *walbridgev1.AgentReport) bool {
	r := &walbridgev1.ReportAgentRequest{Process: &walbridgev1.BrokerProcess{Id: []byte(process)}, Report: report}
	return a.record(r, a.completePins(r))
}

func highWatermarksOf(pins *walbridgev1.RetentionPins) map[int32]int64 {
	offsets := map[int32]int64{}
	for _, pin := range pins.GetPartitions() {
		offsets[pin.GetPartition()] += pin.GetHighWatermark() // A duplicate pin changes the sum.
	}
	return offsets
}

func TestChangedPinsReplaceOnlyTheirPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a agentState
		first := pinsAt(1, map[int32]int64{0: 5, 1: 6})
		first.SelectedTopics = []*framev1.Pin{{Topic: "orders"}}
		require.True(t, sendReport(&a, "p", &walbridgev1.AgentReport{RetentionPins: first}))
		time.Sleep(allPinsInterval - time.Second)
		require.True(t, sendReport(&a, "p", &walbridgev1.AgentReport{ChangedPins: pinsAt(2, map[int32]int64{1: 7, 2: 1})}))
		require.Equal(t, map[int32]int64{0: 5, 1: 7, 2: 1}, highWatermarksOf(a.pins))
		require.Equal(t, map[int32]int64{0: 5, 1: 6}, highWatermarksOf(first), "GC may still read them")
		require.Nil(t, a.status().GetReport().GetChangedPins())

		time.Sleep(time.Second)
		require.False(t, sendReport(&a, "p", &walbridgev1.AgentReport{ChangedPins: pinsAt(3, nil)}), "all pins are due")
		require.Len(t, a.pins.GetPartitions(), 3)
		require.Len(t, a.pins.GetSelectedTopics(), 1)
		require.EqualValues(t, 3, a.pins.GetReportedAtMs())
		require.Equal(t, time.Now(), a.pinsReportedAt)
	})
}

func TestChangedPinsNeedTheirPredecessor(t *testing.T) {
	all := func() *walbridgev1.AgentReport {
		return &walbridgev1.AgentReport{RetentionPins: pinsAt(10, map[int32]int64{0: 5, 1: 6})}
	}
	for name, before := range map[string]func(*agentState){
		"a restarted daemon": func(*agentState) {},
		"another process":    func(a *agentState) { sendReport(a, "other", all()) },
		"a report without pins": func(a *agentState) {
			sendReport(a, "p", all())
			sendReport(a, "p", &walbridgev1.AgentReport{})
		},
		"a later report": func(a *agentState) { sendReport(a, "p", &walbridgev1.AgentReport{RetentionPins: pinsAt(30, nil)}) },
	} {
		var a agentState
		before(&a)
		earlier := a.pins
		require.False(t, sendReport(&a, "p", &walbridgev1.AgentReport{ChangedPins: pinsAt(20, map[int32]int64{1: 7})}), name)
		require.Same(t, earlier, a.pins, name)
	}
}
