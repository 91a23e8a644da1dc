package daemon_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/backends/quorum"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/daemon"
	"github.com/walbridge/walbridge/server/rpc/agenttest"
)

// site is three buckets with one prefix.
type site struct {
	t       *testing.T
	prefix  string
	buckets []backends.Zone
	// metrics are those of the last daemon.
	metrics *prometheus.Registry
}

// keptOpen lets several daemons share a bucket.
type keptOpen struct{ backends.Bucket }

func (keptOpen) Close() error { return nil }

func newSite(t *testing.T, prefix string) *site {
	s := &site{t: t, prefix: prefix}
	for _, name := range []string{"a", "b", "c"} {
		s.buckets = append(s.buckets, backends.Zone{Name: name, Bucket: keptOpen{mem.New(mem.Options{})}})
	}
	return s
}

// launch starts a daemon, and lets it read the buckets.
func (s *site) launch() *testDaemon {
	s.metrics = prometheus.NewRegistry()
	d := launch(s.t, bufconn.Listen(1<<20), func(o *daemon.Options) {
		o.Zones, o.Registerer = s.buckets, s.metrics
		o.Config.Retention = config.Duration(time.Minute)
		for _, zone := range s.buckets {
			o.Config.Zones = append(o.Config.Zones, config.Zone{Name: zone.Name, URL: "s3://" + zone.Name + "/" + s.prefix})
		}
	})
	time.Sleep(time.Second)
	return d
}

// objects returns the names of all objects in the first bucket.
func (s *site) objects(dir string) (names []string) {
	bucket := s.buckets[0].Bucket
	for object, err := range bucket.List(s.t.Context(), dir) {
		require.NoError(s.t, err)
		names = append(names, object.Name)
	}
	dirs, err := bucket.Dirs(s.t.Context(), dir)
	require.NoError(s.t, err)
	for _, child := range dirs {
		names = append(names, s.objects(dir+"/"+strings.TrimPrefix(child, dir+"/"))...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// brokerProcess models an agent.
type brokerProcess struct {
	t *testing.T
	*walbridgev1.ReportAgentRequest
	pins *walbridgev1.RetentionPins
	// history is nil for an agent that reports no marks, or whose broker has not started.
	history *agenttest.History
	asked   []int64
}

// newHistory returns the metadata log of a cluster that has run for some time.
func newHistory(age time.Duration) agenttest.History {
	return agenttest.History{Start: time.Now().Add(-age)}
}

// forkOf returns the metadata log of a cluster that starts from a snapshot of another, and has caught up with it.
func forkOf(original *brokerProcess, snapshotAge time.Duration) agenttest.History {
	return agenttest.History{Start: original.history.Start, ForkOffset: original.history.End() - int64(snapshotAge.Seconds())}
}

// register returns a process that has just registered. forkedFrom is the content of its log directory.
func (s *site) register(id string, history agenttest.History, forkedFrom ...string) *brokerProcess {
	pins := &walbridgev1.RetentionPins{
		Partitions: []*framev1.Pin{{TopicId: id16, BackedUp: true, LeaderEpoch: 4}}, LiveBrokers: []int32{broker},
	}
	return &brokerProcess{t: s.t, pins: pins, history: &history, ReportAgentRequest: &walbridgev1.ReportAgentRequest{
		Process: &walbridgev1.BrokerProcess{Id: []byte(id), BrokerEpoch: new(history.End() + 1), ForkedFrom: forkedFrom},
		Report:  &walbridgev1.AgentReport{RetentionPins: pins},
	}}
}

// run reports every second.
func (p *brokerProcess) run(d *testDaemon, duration time.Duration) {
	for range int(duration.Seconds()) {
		if p.history != nil {
			p.history.Describe(p.Process, p.asked)
		}
		response, err := d.client.ReportAgent(p.t.Context(), p.ReportAgentRequest)
		require.NoError(p.t, err)
		p.asked = response.GetMarkOffsets()
		if len(response.GetForkedFrom()) > 0 {
			p.Process.ForkedFrom = response.GetForkedFrom()
		}
		time.Sleep(time.Second)
	}
}

// startOriginal runs a broker until its stored mark is about 10 seconds old.
func (s *site) startOriginal() (*testDaemon, *brokerProcess) {
	d, original := s.launch(), s.register("original", newHistory(time.Hour))
	original.run(d, time.Second)
	d.upload(s.t)
	original.run(d, 130*time.Second)
	return d, original
}

func (s *site) restart(d *testDaemon) *testDaemon {
	require.NoError(s.t, d.stop())
	return s.launch()
}

// storedMark returns the mark in the broker's last pins.
func (s *site) storedMark() *framev1.Mark {
	zones, err := quorum.New(s.buckets, quorum.Options{})
	require.NoError(s.t, err)
	defer zones.Close()
	stored, err := catalog.ReadPins(s.t.Context(), zones, cluster)
	require.NoError(s.t, err)
	return stored.Marks()[broker]
}

func (s *site) requireForked(d *testDaemon, want bool) {
	s.t.Helper()
	status := d.status(s.t)
	require.Equal(s.t, want, status.GetHistoryForked())
	_, err := d.tryUpload(s.t.Context())
	if !want {
		require.NoError(s.t, err)
		return
	}
	wantError(s.t, err, codes.Unavailable, "UNAVAILABLE")
	require.Equal(s.t, []string{"the cluster is a clone, or was restored or rebuilt, and needs a new bucket prefix"}, status.GetFaults())
	families, err := s.metrics.Gather()
	require.NoError(s.t, err)
	gauges := map[string]float64{}
	for _, family := range families {
		gauges[family.GetName()] = family.GetMetric()[0].GetGauge().GetValue()
	}
	require.EqualValues(s.t, 1, gauges["walbridge_server_history_forked"])
}

func TestForkedBrokerChangesNothing(t *testing.T) {
	for name, restartsDaemon := range map[string]bool{"with a new daemon": true, "with the running daemon": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t, "old")
				d, original := s.startOriginal()
				if restartsDaemon {
					d = s.restart(d)
				}
				history := forkOf(original, 30*time.Second)
				clone := s.register("clone", history)
				clone.pins.DeletedTopicIds = [][]byte{id16}
				clone.run(d, 2*time.Second)
				before := s.objects(cluster)

				clone.run(d, 20*time.Minute)
				s.requireForked(d, true)

				d = s.restart(d)
				trimmed := s.register("trimmed", history, clone.GetProcess().GetForkedFrom()...)
				trimmed.history = nil
				trimmed.run(d, 20*time.Minute)
				s.requireForked(d, true)
				require.Equal(t, before, s.objects(cluster))

				moved := newSite(t, "new")
				d = moved.launch()
				trimmed.run(d, time.Second)
				moved.requireForked(d, false)
			})
		})
	}
}

// The snapshot is newer than the last pins, so only the original's next pins reveal the clone.
func TestYoungCloneWaitsForTheOriginalsNextPins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, "old")
		originalDaemon, original := s.startOriginal()
		cloneDaemon, clone := s.launch(), s.register("clone", forkOf(original, 0))
		for range 45 {
			original.run(originalDaemon, time.Second)
			clone.run(cloneDaemon, time.Second)
			_, err := cloneDaemon.tryUpload(t.Context())
			require.Error(t, err)
			originalDaemon.upload(t)
		}
		s.requireForked(cloneDaemon, true)
	})
}

func TestWholeClusterWaitsUntilItsLastPinsAreOld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, "old")
		d, original := s.startOriginal()
		d = s.restart(d)
		quietAt := time.UnixMilli(s.storedMark().GetAppendTimeMs()).Add(75 * time.Second)
		next := s.register("next", forkOf(original, 0))
		next.run(d, time.Until(quietAt)-time.Second)
		status := d.status(t)
		require.Contains(t, status.GetWaitingFor(), "75 seconds old")
		require.True(t, status.GetWaitsForHistory())
		require.False(t, status.GetHistoryForked())

		next.run(d, 3*time.Second)
		s.requireForked(d, false)
	})
}

func TestRebuiltClusterIsAdvisedANewPrefix(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, "old")
		d, _ := s.startOriginal()
		d = s.restart(d)
		rebuilt := s.register("rebuilt", newHistory(time.Minute))
		rebuilt.run(d, 25*time.Second)
		require.Contains(t, d.status(t).GetWaitingFor(), "metadata offset 84 to reach 37")
		require.False(t, d.status(t).GetHistoryForked())
		rebuilt.run(d, 10*time.Second)
		s.requireForked(d, true)
	})
}

func TestCopiesWaitUntilARestartedBrokerHasStarted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, "old")
		d, original := s.startOriginal()
		starting := s.register("starting", *original.history)
		starting.history, starting.Process.ReadsMarks = nil, true
		starting.run(d, time.Second)
		_, err := d.tryUpload(t.Context())
		require.ErrorContains(t, err, "the broker to start")

		starting.history = original.history
		starting.run(d, time.Second)
		d.upload(t)
	})
}

func TestSameHistoryIsNoFork(t *testing.T) {
	for name, history := range map[string]func(*site, *testDaemon, *brokerProcess) (*testDaemon, *brokerProcess){
		"the daemon restarts": func(s *site, d *testDaemon, p *brokerProcess) (*testDaemon, *brokerProcess) {
			return s.restart(d), p
		},
		"the broker restarts": func(s *site, d *testDaemon, p *brokerProcess) (*testDaemon, *brokerProcess) {
			return d, s.register("next", *p.history)
		},
		"the broker restarts with its controller": func(s *site, d *testDaemon, p *brokerProcess) (*testDaemon, *brokerProcess) {
			time.Sleep(5 * time.Second)
			return d, s.register("next", forkOf(p, 0))
		},
		"both restart under a running controller": func(s *site, d *testDaemon, p *brokerProcess) (*testDaemon, *brokerProcess) {
			return s.restart(d), s.register("next", *p.history)
		},
		"the daemon restarts just after an election": func(s *site, d *testDaemon, p *brokerProcess) (*testDaemon, *brokerProcess) {
			next := s.register("next", forkOf(p, 0))
			next.run(d, 4*time.Second)
			return s.restart(d), next
		},
		"all return after a month": func(s *site, d *testDaemon, p *brokerProcess) (*testDaemon, *brokerProcess) {
			require.NoError(s.t, d.stop())
			time.Sleep(30 * 24 * time.Hour)
			return s.launch(), s.register("next", forkOf(p, time.Minute))
		},
		"an earlier agent reports no mark": func(s *site, d *testDaemon, p *brokerProcess) (*testDaemon, *brokerProcess) {
			p.Process, p.history = nil, nil
			return s.restart(d), p
		},
		"a new host supersedes the daemon": func(s *site, d *testDaemon, p *brokerProcess) (*testDaemon, *brokerProcess) {
			newHost := s.launch()
			s.register("restored", *p.history).run(newHost, 2*time.Minute)
			s.requireForked(newHost, false)
			return d, p
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t, "old")
				d, original := s.startOriginal()
				d, p := history(s, d, original)
				p.run(d, 3*time.Second)
				s.requireForked(d, false)
				p.run(d, 3*time.Minute)
				s.requireForked(d, false)
			})
		})
	}
}

func TestStatusNamesAnAgentWithoutMarks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, "old")
		d, p := s.startOriginal()
		require.Empty(t, d.status(t).GetGc().GetBackupError())
		earlier := s.register("earlier", *p.history)
		earlier.history = nil
		earlier.run(d, 2*time.Minute)
		require.Contains(t, d.status(t).GetGc().GetBackupError(), "the agent reports no mark")
		require.NotEmpty(t, d.status(t).GetWarnings())
	})
}

func TestClusterWithoutABackupCannotFork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, "old")
		d := s.launch()
		for _, id := range []string{"original", "rebuilt"} {
			p := s.register(id, newHistory(time.Minute))
			p.pins.BackupDisabled = true
			p.run(d, time.Minute)
		}
		s.requireForked(d, false)
	})
}

func TestPinsOfTenThousandPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions, large = 10_000, int64(1) << 50
		s := newSite(t, "old")
		d, p := s.launch(), s.register("original", newHistory(time.Hour))
		epochs := slices.Repeat([]*framev1.EpochStart{{Epoch: 1 << 20, StartOffset: large}}, 10)
		p.pins.Partitions = nil
		for i := range int32(partitions) {
			p.pins.Partitions = append(p.pins.Partitions, &framev1.Pin{
				TopicId: id16, Topic: strings.Repeat("t", 249), Partition: i, PartitionCount: partitions, LeaderEpoch: 1 << 20,
				CommittedEpoch: 1 << 20, ReportedAtMs: large, LogStartOffset: large, FirstRequiredOffset: large, HighWatermark: large,
				RestoreStartOffset: new(large), WholeFromOffset: new(large), Selected: true, BackedUp: true,
				Lineage: epochs, RecentEpochs: epochs[:4],
				Settings: &framev1.TopicSettings{
					ReplicationFactor: 3, Overrides: map[string]string{"min.insync.replicas": "2"}, SelectionChangedAtMs: large,
				},
			})
		}
		send := func(serialized []byte) error {
			stream, err := d.client.ReportAgentInChunks(t.Context())
			require.NoError(t, err)
			for chunk := range slices.Chunk(serialized, 1<<20) {
				_ = stream.Send(&walbridgev1.ReportAgentInChunksRequest{Chunk: chunk}) // The response has the error.
			}
			_, err = stream.CloseAndRecv()
			return err
		}
		serialized, err := proto.Marshal(p.ReportAgentRequest)
		require.NoError(t, err)
		require.Greater(t, len(serialized), 4<<20)

		wantError(t, send(make([]byte, 33<<20)), codes.InvalidArgument, "INVALID")
		wantError(t, send(serialized[:len(serialized)/2]), codes.InvalidArgument, "INVALID")
		require.NoError(t, send(serialized))

		time.Sleep(2 * time.Second)
		zones, err := quorum.New(s.buckets, quorum.Options{})
		require.NoError(t, err)
		defer zones.Close()
		stored, err := catalog.ReadPins(t.Context(), zones, cluster)
		require.NoError(t, err)
		require.Len(t, stored.StoredBy(broker), partitions)
		require.True(t, proto.Equal(p.pins.GetPartitions()[partitions-1], stored.Of(catalog.TopicID(id16), partitions-1)))
	})
}
