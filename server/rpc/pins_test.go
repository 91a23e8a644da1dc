package rpc

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/oklog/ulid/v2"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/frame"
)

// Pins stay in effect until they are replaced, and date from the preceding report.
func TestRetentionPins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Options{Identity: Identity{ClusterID: "c", BrokerID: 7}, Logger: slog.New(slog.DiscardHandler),
			Registerer: prometheus.NewRegistry()})
		report := func(n *walbridgev1.RetentionPins) {
			t.Helper()
			_, err := s.ReportAgent(t.Context(), &walbridgev1.ReportAgentRequest{
				ClusterId: "c", BrokerId: 7, Report: &walbridgev1.AgentReport{RetentionPins: n},
			})
			require.NoError(t, err)
			time.Sleep(10 * time.Second)
		}
		want := func(n *RetentionPins) {
			t.Helper()
			if d := cmp.Diff(n, s.RetentionPins()); d != "" {
				t.Error(d)
			}
		}
		first, oldest := objectOf(7, 1), objectOf(7, 2)
		pins := &walbridgev1.RetentionPins{FirstExtent: extentOf(t, first), OldestExtent: extentOf(t, oldest)}

		want(nil)
		before := time.Now()
		report(pins)
		want(nil) // The age of the first report is unknown.
		report(pins)
		want(&RetentionPins{First: &first, Oldest: &oldest, AsOf: before})
		report(nil)
		want(&RetentionPins{First: &first, Oldest: &oldest, AsOf: before})
		report(&walbridgev1.RetentionPins{})
		want(&RetentionPins{AsOf: before.Add(20 * time.Second)})
	})
}

func TestReportRejectsInvalidPins(t *testing.T) {
	s := New(Options{Identity: Identity{ClusterID: "c", BrokerID: 7}, Logger: slog.New(slog.DiscardHandler),
		Registerer: prometheus.NewRegistry()})
	for name, n := range map[string]*walbridgev1.RetentionPins{
		"no extent":            {OldestExtent: []byte("no extent")},
		"other broker":         {OldestExtent: extentOf(t, objectOf(8, 1))},
		"other broker's first": {FirstExtent: extentOf(t, objectOf(8, 1))},
	} {
		_, err := s.ReportAgent(t.Context(), &walbridgev1.ReportAgentRequest{
			ClusterId: "c", BrokerId: 7, Report: &walbridgev1.AgentReport{RetentionPins: n},
		})
		if err == nil || s.agent.status() != nil {
			t.Errorf("%s: %v; kept %v", name, err, s.agent.status())
		}
	}
}

func objectOf(broker int32, incarnation uint32) frame.ObjectID {
	return frame.ObjectID{Broker: broker, Incarnation: incarnation, ULID: ulid.ULID{5: byte(incarnation)}}
}

func extentOf(t *testing.T, id frame.ObjectID) []byte {
	t.Helper()
	b, err := frame.Extent{Object: id, Length: 100}.AppendBinary(nil)
	require.NoError(t, err)
	return b
}
