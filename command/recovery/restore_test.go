package recovery

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/internal/usage"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/recovery/restore"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/recordbatch"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// fakeCluster has the partition orders-0, whose only replica is on the offline broker 1.
type fakeCluster struct {
	clusterState
	err error
	// sessionEnd is the time until which broker 1 is live.
	sessionEnd time.Time
	// startTime is when the cluster begins to respond.
	startTime   time.Time
	hiddenTopic string
	// topicList selects topics on the live brokers. If listErr is set, it cannot be read.
	topicList string
	listErr   error
	// failedAccessCheck is the number of the call of checkDescribeAccess that fails, counting from 1.
	failedAccessCheck, accessChecks int
}

func (c *fakeCluster) describe(context.Context) (*clusterState, error) {
	if time.Now().Before(c.startTime) {
		return nil, errors.New("connection refused")
	}
	state := c.clusterState
	if time.Now().Before(c.sessionEnd) {
		state.liveBrokers = []int32{1}
	}
	state.partitions = slices.Clone(state.partitions)
	return &state, c.err
}

func (c *fakeCluster) checkDescribeAccess(_ context.Context, topics []string) error {
	c.accessChecks++
	if slices.Contains(topics, c.hiddenTopic) || c.accessChecks == c.failedAccessCheck {
		return errors.New("not authorized")
	}
	return nil
}

func (c *fakeCluster) checkSeesAllTopics(context.Context) error {
	if c.hiddenTopic != "" {
		return errors.New("not authorized")
	}
	return nil
}

func (c *fakeCluster) topicLists(context.Context, []int32) ([]string, error) {
	return []string{c.topicList}, c.listErr
}

func partition(topic string, leader int32, replicas ...int32) partitionState {
	detail := kadm.PartitionDetail{Topic: topic, Leader: leader, Replicas: replicas}
	return partitionState{PartitionDetail: detail, topicID: catalogtest.TopicID}
}

// unclosed lets a test use a bucket after a job has closed it.
type unclosed struct{ backends.Bucket }

func (unclosed) Close() error { return nil }

// scene is broker 1 with an empty log directory, its cluster and its buckets.
type scene struct {
	*catalogtest.Fixture
	RestoreOptions
	t       *testing.T
	job     Job
	cluster *fakeCluster
	dir     string
	// pin is that of orders-0. If it is nil, the broker has stored no pins.
	pin        *framev1.Pin
	pinAuthor  int32
	reportedAt time.Time
}

func newScene(t *testing.T) *scene {
	s := &scene{Fixture: catalogtest.New(t), t: t, dir: t.TempDir(), cluster: &fakeCluster{topicList: "orders"}}
	s.cluster.clusterState = clusterState{id: "c", partitions: []partitionState{partition("orders", -1, 1)}, nextBrokerEpoch: 50}
	s.RestoreOptions = RestoreOptions{ServerProperties: ServerProperties{NodeID: 1, LogDirs: []string{s.dir}}, Cluster: s.cluster}
	s.pin = &framev1.Pin{TopicId: catalogtest.TopicID[:], Topic: "orders", BackedUp: true}
	s.pinAuthor = 1
	s.reportedAt = time.Now()
	s.job = Job{
		Config:   &config.Config{ClusterID: "c", Zones: make([]config.Zone, 3), Quorum: 2},
		Progress: func(func() string) func() { return func() {} },
		Open: func([]config.Zone) []backends.Zone {
			zones := s.Zones()
			for i := range zones {
				zones[i].Bucket = unclosed{zones[i].Bucket}
			}
			return zones
		},
	}
	return s
}

// store stores the offsets from first to last, which must be an even number of them.
func (s *scene) store(first, last int64) {
	s.PutBatches(s.Epochs[len(s.Epochs)-1].Epoch, first, int(last-first+1)/2, nil)
}

func (s *scene) storePin() {
	if s.pin == nil {
		return
	}
	name := fmt.Sprintf("c/pins/%d-0", s.pinAuthor)
	for zone := range s.Buckets {
		s.Put(zone, name, catalog.MarshalChecksummed(&framev1.PinSet{Partitions: []*framev1.Pin{s.pin}, ReportedAtMs: s.reportedAt.UnixMilli()}))
	}
}

// addFormattedDir adds a surviving log directory, in which these partitions have records.
func (s *scene) addFormattedDir(partitions ...string) (dir string) {
	dir = s.t.TempDir()
	require.NoError(s.t, os.WriteFile(filepath.Join(dir, "meta.properties"), nil, 0o600))
	for _, name := range partitions {
		s.addSegment(filepath.Join(dir, name), 0, "records")
	}
	s.LogDirs = append(s.LogDirs, dir)
	return dir
}

// addSegment adds a segment and its index to a partition's directory.
func (s *scene) addSegment(logDir string, baseOffset int64, content string) {
	require.NoError(s.t, os.MkdirAll(logDir, 0o755))
	segment := filepath.Join(logDir, fmt.Sprintf("%020d", baseOffset))
	require.NoError(s.t, os.WriteFile(segment+".log", []byte(content), 0o600))
	require.NoError(s.t, os.WriteFile(segment+".index", []byte("preallocated"), 0o600))
}

// restartOnEmptyDisk stores ten records, and then those of a leader that began again at offset 0.
func (s *scene) restartOnEmptyDisk(records int64) {
	s.store(0, 9)
	s.Epochs = []*framev1.EpochStart{{Epoch: 2}}
	s.store(0, records-1)
	s.pin.LeaderEpoch = 2
	s.pin.HighWatermark = records
}

func (s *scene) failBuckets() {
	plan := faulty.NewPlan(1)
	plan.Set(faulty.Faults{Fail: 1, Err: errors.New("unreachable")}, faulty.Read, faulty.List)
	s.Buckets[0] = faulty.Wrap(s.Buckets[0], plan)
	s.Buckets[1] = faulty.Wrap(s.Buckets[1], plan)
}

// restore returns whether the restore is complete, and its output or error.
func (s *scene) restore() (ok bool, output string) {
	report, err := s.job.Restore(s.t.Context(), s.RestoreOptions)
	if err != nil {
		return false, err.Error()
	}
	var text strings.Builder
	require.NoError(s.t, report.WriteText(&text))
	return report.OK, strings.Join(strings.Fields(text.String()), " ")
}

func (s *scene) isFormatted() bool {
	report, err := CheckFormatted(s.LogDirs)
	require.NoError(s.t, err)
	return report != nil
}

// replicate gives orders-0 a second replica on broker 2. A negative leader takes it offline.
func (s *scene) replicate(leader int32) { s.cluster.partitions[0] = partition("orders", leader, 1, 2) }

// addTenantTopic adds an RF=1 partition on broker 1 that has no pin.
func (s *scene) addTenantTopic(name string) {
	p := partition(name, -1, 1)
	p.topicID[0]++
	s.cluster.partitions = append(s.cluster.partitions, p)
}

// deadDir returns a log directory on a failed disk.
func deadDir(t *testing.T) string {
	dir := filepath.Join(t.TempDir(), "dead")
	require.NoError(t, os.Symlink(dir, dir))
	return dir
}

func (s *scene) putCorruptObject() {
	s.PutBatches(0, 10, 1, func(_ int, o []byte) []byte { o[40]++; return o })
}

func (s *scene) isFenced() bool {
	return s.Quorum().ReadAt(s.t.Context(), fmt.Sprintf("c/1/epochs/%019d-restore", 50), make([]byte, 1), 0) == nil
}

// sceneTest prepares a scene, whose restore must print want.
type sceneTest struct {
	name, want string
	prepare    func(*scene)
}

// runScenes runs each test in virtual time. Its dry run must have the result isOK, and change nothing.
func runScenes(t *testing.T, isOK bool, tests []sceneTest, check func(t *testing.T, s *scene, want string)) {
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newScene(t)
				test.prepare(s)
				s.storePin()
				s.DryRun = true
				ok, output := s.restore()
				require.Equal(t, isOK, ok, output)
				require.Contains(t, output, test.want)
				files, _ := os.ReadDir(s.dir)
				require.Empty(t, files)
				require.False(t, s.isFenced())

				s.DryRun = false
				ok, output = s.restore()
				require.Equal(t, isOK, ok, output)
				require.Contains(t, output, test.want)
				check(t, s, test.want)
			})
		})
	}
}

func TestCompleteRestore(t *testing.T) {
	runScenes(t, true, []sceneTest{
		{"plain", "orders-0 0 to 9", func(s *scene) { s.store(0, 9) }},
		{"the daemon was down", "last reported its offsets at 1999-12-31T21:00:00Z, 3h0m0s ago", func(s *scene) {
			s.reportedAt = time.Now().Add(-3 * time.Hour)
		}},
		{"idle", "orders-0 none", func(*scene) {}},
		{"expired", "orders-0 none", func(s *scene) {
			s.pin.LogStartOffset, s.pin.FirstRequiredOffset, s.pin.HighWatermark = 10, 10, 10
		}},
		{"tiered, with holes from GC", "orders-0 20 to 29", func(s *scene) {
			s.store(0, 3)
			s.store(16, 29)
			s.pin.FirstRequiredOffset = 20
		}},
		{"gap among unacknowledged uploads", "orders-0 0 to 3", func(s *scene) {
			s.HighWatermark = new(int64(2))
			s.store(0, 3)
			s.store(6, 9)
		}},
		{"unacknowledged records are superseded", "orders-0 0 to 5", func(s *scene) {
			s.HighWatermark = new(int64(4))
			s.store(0, 9)
			s.Epochs = append(s.Epochs, &framev1.EpochStart{Epoch: 2, StartOffset: 4})
			s.store(4, 5)
		}},
		{"never selected", "have no backup, and start empty: orders-0", func(s *scene) {
			s.pin.BackedUp, s.pin.HighWatermark = false, 50
			s.putCorruptObject()
		}},
		{"deselected, and the backup has expired", "start empty: orders-0", func(s *scene) {
			s.store(0, 9)
			s.pin.BackedUp, s.pin.LogStartOffset, s.pin.HighWatermark = false, 10, 50
		}},
		{"deselected, and idle since", "orders-0 is no longer backed up", func(s *scene) {
			s.store(0, 9)
			s.pin.BackedUp, s.pin.HighWatermark = false, 10
		}},
		{"unselected topic without a pin", "start empty: tenant-0", func(s *scene) { s.addTenantTopic("tenant") }},
		{"the backup has never run", "start empty: orders-0", func(s *scene) { s.pin, s.cluster.topicList = nil, "" }},
		{"another disk is dead", "orders-0 0 to 9", func(s *scene) {
			s.store(0, 9)
			s.LogDirs = append(s.LogDirs, deadDir(s.t))
		}},
		{"a hidden topic has no backup", "orders-0 0 to 9", func(s *scene) {
			s.store(0, 9)
			s.cluster.hiddenTopic = "hidden"
			s.pin.Topic, s.pin.BackedUp = "hidden", false
		}},
		{"interrupted write of the pins", "orders-0 0 to 9", func(s *scene) {
			s.store(0, 9)
			s.Put(0, "c/pins/1-1", []byte("torn"))
		}},
		{"recreated", "orders-0 none", func(s *scene) {
			s.store(0, 9)
			s.cluster.partitions[0].topicID[0]++
			s.pin.TopicId = s.cluster.partitions[0].topicID[:]
		}},
		{"uploaded by earlier leaders", "orders-0 0 to 9", func(s *scene) {
			s.Broker = 2
			s.store(0, 9)
		}},
		{"another broker's corrupt object", "orders-0 0 to 9", func(s *scene) {
			s.store(0, 9)
			s.Broker = 2
			s.PutBatches(0, 0, 1, func(_ int, o []byte) []byte { o[40]++; return o })
		}},
		{"session not expired yet", "1 partition (", func(s *scene) { s.cluster.sessionEnd = time.Now().Add(time.Minute) }},
		{"no cluster id", "1 partition (", func(s *scene) { s.job.Config.ClusterID = "" }},
		{"missing log directory", "logs/orders-0", func(s *scene) { s.LogDirs = []string{filepath.Join(s.dir, "logs")} }},
		{"lost JBOD disk", "1 partition (", func(s *scene) {
			s.store(0, 9)
			s.cluster.partitions = append(s.cluster.partitions, partition("intact", -1, 1))
			s.addFormattedDir("intact-0")
		}},
	}, func(t *testing.T, s *scene, _ string) {
		require.True(t, s.isFormatted())
		require.True(t, s.isFenced())
	})
}

// The broker has lost no RF=1 partition that can have a backup, so it is formatted without a fence.
func TestRestoreWithNothingToProtect(t *testing.T) {
	runScenes(t, true, []sceneTest{
		{"replicated, and the buckets are down", "0 partitions", func(s *scene) {
			s.store(0, 9)
			s.replicate(2)
			s.failBuckets()
		}},
		{"the cluster is starting, and the buckets are down", "0 partitions", func(s *scene) {
			s.replicate(2)
			s.failBuckets()
			s.cluster.startTime = time.Now().Add(time.Minute)
		}},
		{"internal topic, and the buckets are down", "start empty: __consumer_offsets-0", func(s *scene) {
			s.replicate(2)
			s.addTenantTopic("__consumer_offsets")
			s.failBuckets()
		}},
		{"a hidden topic has no backup", "0 partitions", func(s *scene) {
			s.store(0, 9)
			s.replicate(2)
			s.cluster.hiddenTopic = "hidden"
		}},
		{"new JBOD disk", "0 partitions", func(s *scene) {
			s.store(0, 9)
			s.cluster.partitions = append(s.cluster.partitions, partition("offline", -1, 1, 2))
			s.addFormattedDir("orders-0", "offline-0")
		}},
		{"the other replica is down, and so are the buckets", "0 partitions", func(s *scene) {
			s.store(0, 9)
			s.replicate(-1)
			s.failBuckets()
		}},
		{"offline reassignment to this broker", "0 partitions", func(s *scene) {
			s.replicate(-1)
			s.cluster.partitions[0].adding = []int32{1}
		}},
		{"a new replica has become the leader", "0 partitions", func(s *scene) {
			s.replicate(2)
			s.cluster.partitions[0].adding = []int32{2}
		}},
		{"offline reassignment of an unselected topic", "0 partitions", func(s *scene) {
			s.replicate(-1)
			s.cluster.partitions[0].adding = []int32{2}
			s.pin.BackedUp = false
		}},
	}, func(t *testing.T, s *scene, _ string) {
		require.True(t, s.isFormatted())
		require.False(t, s.isFenced())
	})
}

func TestIncompleteRestore(t *testing.T) {
	runScenes(t, false, []sceneTest{
		{"gap", "offsets 4 to 5 are missing", func(s *scene) {
			s.store(0, 3)
			s.store(6, 9)
		}},
		{"initial upload unfinished", "offsets 4 to 99 are missing", func(s *scene) {
			s.store(0, 3)
			s.pin.HighWatermark = 100
		}},
		{"gap above tiered storage", "offsets 20 to 23 are missing", func(s *scene) {
			s.store(24, 29)
			s.pin.FirstRequiredOffset = 20
		}},
		{"the upload was behind", "offsets 4 to 19 are missing", func(s *scene) {
			s.HighWatermark = new(int64(20))
			s.store(0, 3)
		}},
		{"deselected or compacted", "offsets 10 to 49 are missing", func(s *scene) {
			s.store(0, 9)
			s.pin.BackedUp, s.pin.HighWatermark = false, 50
		}},
		{"selected topic without a pin", "tenant-0: the buckets have no retention pin", func(s *scene) {
			s.addTenantTopic("tenant")
			s.cluster.topicList = "orders, ten.*"
		}},
		{"selected in this broker's file", "tenant-0: the buckets have no retention pin", func(s *scene) {
			s.addTenantTopic("tenant")
			s.TopicLists = []string{"(?!other).*"}
		}},
		{"unknown selection", "tenant-0: the buckets have no retention pin", func(s *scene) {
			s.addTenantTopic("tenant")
			s.cluster.listErr = errInjected
		}},
		{"offline reassignment", "Cancel the reassignment", func(s *scene) {
			s.replicate(-1)
			s.cluster.partitions[0].adding = []int32{2}
		}},
		{"only an earlier leader's pin", "orders-0: the buckets have no retention pin", func(s *scene) {
			s.Broker, s.pinAuthor = 2, 2
			s.store(0, 9)
		}},
		{"selected after it was moved", "orders-0: the buckets have no retention pin", func(s *scene) {
			s.pinAuthor, s.pin.BackedUp = 2, false
		}},
		{"no pin", "orders-0: the buckets have no retention pin", func(s *scene) {
			s.store(0, 9)
			s.pin = nil
		}},
		{"corrupt latest pins", "orders-0: the broker's latest retention pins are corrupt", func(s *scene) {
			s.store(0, 9)
			for zone := range s.Buckets {
				s.Put(zone, "c/pins/1-1", []byte("corrupt"))
			}
		}},
		{"wrong buckets", "orders-0: the buckets have no retention pin", func(s *scene) { s.pin = nil }},
		{"corrupt last object", "CORRUPT: c/1/", func(s *scene) {
			s.store(0, 9)
			s.putCorruptObject()
		}},
		{"an old corrupt object", "CORRUPT: c/1/", func(s *scene) {
			s.store(0, 9)
			s.pin.ReportedAtMs = s.Opened.Add(time.Hour).UnixMilli()
			s.putCorruptObject()
		}},
		{"superseded by a longer log", "0 to 9 are superseded; export and replay return them with --leader-epoch orders-0=0", func(s *scene) {
			s.restartOnEmptyDisk(20)
		}},
		{"a single upload is superseded", "0 to 9 are superseded", func(s *scene) {
			s.HighWatermark = new(int64(0))
			s.restartOnEmptyDisk(20)
		}},
		{"committed records are superseded", "4 to 9 are superseded", func(s *scene) {
			s.HighWatermark = new(int64(6))
			s.store(0, 9)
			s.Epochs = append(s.Epochs, &framev1.EpochStart{Epoch: 2, StartOffset: 4})
			s.store(4, 19)
		}},
	}, func(t *testing.T, s *scene, want string) {
		require.False(t, s.isFormatted())
		ok, output := s.restore() // An automatic restart must not get further.
		require.False(t, ok)
		require.Contains(t, output, want)
		require.False(t, s.isFormatted())

		s.AcceptDataLoss = true
		_, output = s.restore()
		require.Contains(t, output, want)
		require.Contains(t, output, "walbridge backup replay")
		require.True(t, s.isFormatted())
	})
}

func TestRestoreRefuses(t *testing.T) {
	runScenes(t, false, []sceneTest{
		{"no quorum of buckets", "cannot tell which partitions of broker 1 have a backup", func(s *scene) { s.failBuckets() }},
		{"no buckets and no cluster", "cannot tell whether broker 1 has a backup", func(s *scene) {
			s.failBuckets()
			s.cluster.err = errors.New("no route")
		}},
		{"no buckets, and hidden topics", "the cluster may hide topics", func(s *scene) {
			s.replicate(2)
			s.cluster.hiddenTopic = "hidden"
			s.failBuckets()
		}},
		{"no cluster", "start a spare broker", func(s *scene) { s.cluster.err = errors.New("no route") }},
		{"single broker", "walbridge backup replay --config FILE --bootstrap-server HOST:PORT --topic NAME", func(s *scene) {
			s.cluster.err = errors.New("no route")
			s.job.Config.ClusterID = ""
		}},
		{"no cluster, and a lost JBOD disk", "no route", func(s *scene) {
			s.cluster.err = errors.New("no route")
			s.addFormattedDir("other-0")
		}},
		{"no cluster, and a deselected topic", "no route", func(s *scene) {
			s.store(0, 9)
			s.pin.BackedUp = false
			s.cluster.err = errors.New("no route")
		}},
		{"records without a pin and no cluster", "no route", func(s *scene) {
			s.store(0, 9)
			s.pin = nil
			s.cluster.err = errors.New("no route")
		}},
		{"mistyped cluster id", "belongs to another cluster", func(s *scene) { s.job.Config.ClusterID = "typo" }},
		{"other cluster", "belongs to another cluster", func(s *scene) { s.cluster.id = "other" }},
		{"live broker", "still in the cluster", func(s *scene) { s.cluster.sessionEnd = time.Now().Add(time.Hour) }},
	}, func(t *testing.T, s *scene, want string) {
		s.AcceptDataLoss = true
		_, output := s.restore()
		require.Contains(t, output, want)
		require.False(t, s.isFormatted())
		require.False(t, s.isFenced())
	})
}

// An idle topic has only a pin, and a new topic may have only records.
func TestRestoreRefusesHiddenTopics(t *testing.T) {
	runScenes(t, false, []sceneTest{
		{"pin", "not authorized", func(s *scene) {
			s.replicate(2)
			s.cluster.hiddenTopic, s.pin.Topic = "hidden", "hidden"
		}},
		{"records", "not authorized", func(s *scene) {
			s.replicate(2)
			s.cluster.hiddenTopic, s.pin = "hidden", nil
			section := s.Section(0, catalogtest.Batch(0, 0), 0, 1)
			section.Entry.Topic = "hidden"
			s.PutFrame(nil, section)
		}},
	}, func(t *testing.T, s *scene, _ string) { require.False(t, s.isFormatted()) })
}

// These brokers are left to kafka-storage.sh.
func TestRestoreOfANewBroker(t *testing.T) {
	const want = "Nothing to restore"
	runScenes(t, true, []sceneTest{
		{"new cluster without --cluster-id", want, func(s *scene) {
			s.pin = nil
			s.cluster.err = errors.New("no route")
			s.job.Config.ClusterID = ""
			s.Broker = 2
			s.store(0, 9)
		}},
		{"no cluster, and nothing selected", want, func(s *scene) {
			s.pin.BackedUp = false
			s.cluster.err = errors.New("no route")
		}},
		{"no cluster, and a new JBOD disk", want, func(s *scene) {
			s.store(0, 9)
			s.cluster.err = errors.New("no route")
			s.addFormattedDir("orders-0")
		}},
		{"running cluster, and the buckets are down", want, func(s *scene) {
			s.cluster.partitions[0] = partition("orders", 2, 2)
			s.failBuckets()
		}},
		{"all topics are deleted", want, func(s *scene) {
			s.store(0, 9)
			s.cluster.partitions = nil
		}},
		{"the directory's parent is missing", want, func(s *scene) {
			s.replicate(2)
			s.LogDirs = []string{filepath.Join(s.dir, "kafka", "logs")}
		}},
		{"new cluster", want, func(s *scene) {
			s.pin = nil
			s.cluster.err = errors.New("no route")
			s.Put(0, incarnation.ClaimName("c", 1, 7), []byte("{}"))
		}},
		{"running cluster", want, func(s *scene) {
			s.pin = nil
			s.cluster.hiddenTopic = "hidden"
			s.cluster.partitions[0] = partition("orders", 2, 2)
			s.Put(0, frame.WindowDir("c", 1, incarnation.Relay, catalogtest.Window)+"/relayed", []byte("x"))
			s.Broker = 2
			s.store(0, 9)
		}},
	}, func(t *testing.T, s *scene, _ string) {
		files, err := os.ReadDir(s.dir)
		require.NoError(t, err)
		require.Empty(t, files)
		require.False(t, s.isFenced())
	})
}

func TestRestoreWithADeadDisk(t *testing.T) {
	s := newScene(t)
	s.LogDirs = []string{deadDir(t)}
	s.addFormattedDir()
	report, err := CheckFormatted(s.LogDirs)
	require.NoError(t, err)
	require.True(t, report.OK)
	require.Len(t, report.Warnings, 1)
	require.Contains(t, report.Warnings[0], s.LogDirs[0])
}

// A broker that starts with a dead disk creates blank logs for that disk's partitions on its other disks.
func TestRestoreReplacesOnlyBlankLogs(t *testing.T) {
	zeros := string(make([]byte, 4096))
	for name, test := range map[string]struct {
		create  func(s *scene, logDir string)
		isBlank bool
	}{
		"empty first segment": {func(s *scene, logDir string) { s.addSegment(logDir, 0, "") }, true},
		"no segment":          {func(s *scene, logDir string) { require.NoError(s.t, os.Mkdir(logDir, 0o755)) }, true},
		"records":             {func(s *scene, logDir string) { s.addSegment(logDir, 0, "records") }, false},
		"preallocated":        {func(s *scene, logDir string) { s.addSegment(logDir, 0, zeros) }, true},
		"preallocated, with a batch": {func(s *scene, logDir string) {
			s.addSegment(logDir, 0, string(encodeBatch(0, "a"))+zeros)
		}, false},
		"preallocated, with expired records": {func(s *scene, logDir string) { s.addSegment(logDir, 10, zeros) }, false},
		"expired records":                    {func(s *scene, logDir string) { s.addSegment(logDir, 10, "") }, false},
		"records in a later segment": {func(s *scene, logDir string) {
			s.addSegment(logDir, 0, "")
			s.addSegment(logDir, 4, "records")
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScene(t)
			s.store(0, 9)
			s.storePin()
			s.addTenantTopic("tenant")
			survivor := s.addFormattedDir()
			test.create(s, filepath.Join(survivor, "orders-0"))
			s.addSegment(filepath.Join(survivor, "tenant-0"), 0, "")
			ok, output := s.restore()
			require.True(t, ok, output)
			require.DirExists(t, filepath.Join(survivor, "tenant-0"), "nothing replaces this blank log")
			if test.isBlank {
				require.NoDirExists(t, filepath.Join(survivor, "orders-0"))
				require.Equal(t, int64(10), s.restoredEnd())
			} else {
				require.DirExists(t, filepath.Join(survivor, "orders-0"))
				require.NoDirExists(t, filepath.Join(s.dir, "orders-0"))
			}
		})
	}
}

// restoredEnd returns the offset after the last batch in the restored segments of orders-0.
func (s *scene) restoredEnd() (end int64) {
	segments, err := filepath.Glob(filepath.Join(s.dir, "orders-0", "*.log"))
	require.NoError(s.t, err)
	for _, segment := range segments {
		content, err := os.ReadFile(segment)
		require.NoError(s.t, err)
		for len(content) > 0 {
			var batch kmsg.RecordBatch
			require.NoError(s.t, batch.ReadFrom(content))
			require.Equal(s.t, end, batch.FirstOffset)
			end += int64(batch.LastOffsetDelta) + 1
			content = content[recordbatch.LogOverhead+batch.Length:]
		}
	}
	return end
}

// The old host reboots after the fence, acknowledges records, and fails again before the restore ends.
func TestRestoreNoticesTheOldBrokersReturn(t *testing.T) {
	for _, phase := range []failurePhase{whileIndexing, whileWriting} {
		t.Run(string(phase), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newScene(t)
				s.store(0, 9)
				s.storePin()
				s.AcceptDataLoss = true
				s.during(phase, func() { s.cluster.partitions[0].LeaderEpoch = 3 })
				ok, output := s.restore()
				require.False(t, ok)
				require.Contains(t, output, "has led orders-0")
				require.False(t, s.isFormatted())

				s.Epochs = append(s.Epochs, &framev1.EpochStart{Epoch: 2, StartOffset: 10})
				s.store(10, 29)
				s.AcceptDataLoss = false
				ok, output = s.restore()
				require.True(t, ok, output)
				require.Equal(t, int64(30), s.restoredEnd())
			})
		})
	}
}

func TestRestoreNeedsAnEmptyDirectory(t *testing.T) {
	s := newScene(t)
	s.storePin()
	s.AcceptDataLoss = true
	require.NoError(t, os.Mkdir(filepath.Join(s.dir, "orders-0"), 0o755))
	_, err := s.job.Restore(t.Context(), s.RestoreOptions)
	require.True(t, usage.IsError(err), "%v", err)
	require.False(t, s.isFormatted())
}

func TestDryRunOnAHealthyBroker(t *testing.T) {
	for _, test := range []sceneTest{
		{"correct flags", "restore would write 1 partition.", func(*scene) {}},
		{"wrong node id", "belongs to broker 1 of cluster c", func(s *scene) { s.NodeID = 2 }},
		{"wrong cluster id", "another cluster", func(s *scene) { s.job.Config.ClusterID = "typo" }},
		{"no cluster", "no route", func(s *scene) { s.cluster.err = errors.New("no route") }},
		{"single broker", "walbridge backup replay", func(s *scene) { s.cluster.liveBrokers = []int32{1} }},
		{"own bootstrap server", "names only broker 1", func(s *scene) { s.BootstrapServers = []string{"one:9092", "localhost:9092"} }},
		{"hidden topic", "not authorized", func(s *scene) { s.cluster.hiddenTopic = "orders" }},
		{"no buckets", "unreachable", func(s *scene) { s.failBuckets() }},
		{"wrong buckets", "no retention pin", func(s *scene) { s.pin = nil }},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newScene(t)
				require.NoError(t, os.WriteFile(filepath.Join(s.dir, "meta.properties"), []byte("cluster.id=c\nnode.id=1\n"), 0o600))
				require.NoError(t, os.Mkdir(filepath.Join(s.dir, "orders-0"), 0o755))
				s.cluster.liveBrokers = []int32{1, 2}
				s.cluster.addresses = kadm.BrokerDetails{{NodeID: 1, Host: "one", Port: 9092}}
				s.BootstrapServers = []string{"one:9092", "two:9092"}
				s.DryRun = true
				s.pin.HighWatermark = 10
				test.prepare(s)
				s.storePin()
				ok, output := s.restore()
				require.Equal(t, test.name == "correct flags", ok, output)
				require.Contains(t, output, test.want)
				require.False(t, s.isFenced())
			})
		})
	}
}

func TestReadServerProperties(t *testing.T) {
	path := filepath.Join(t.TempDir(), "server.properties")
	text := "node.id=3\nlog.dir=/ignored\nlog.dirs=/a, /b\nwalbridge.backup.sync.topics=orders\n"
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	properties, err := ReadServerProperties(path)
	require.NoError(t, err)
	require.Equal(t, ServerProperties{NodeID: 3, LogDirs: []string{"/a", "/b"}, TopicLists: []string{"", "orders"}}, properties)
}

// The cluster has shown that the broker had partitions. The next run must not take it for new if the cluster is down.
func TestUnfinishedRestoreIsNeverANewBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScene(t)
		ok, _ := s.restore()
		require.False(t, ok)
		s.cluster.err = errors.New("no route")
		ok, _ = s.restore()
		require.False(t, ok)
	})
}

// GC has deleted all sections of a tiered log. Kafka would delete the remote segments of the epochs that its history lacks.
func TestRestoreKeepsTheEpochsOfTieredRecords(t *testing.T) {
	s := newScene(t)
	s.pin.LeaderEpoch, s.pin.FirstRequiredOffset, s.pin.HighWatermark = 4, 30, 30
	s.pin.Lineage = []*framev1.EpochStart{{}, {Epoch: 2, StartOffset: 10}, {Epoch: 4, StartOffset: 30}}
	s.storePin()
	ok, output := s.restore()
	require.True(t, ok, output)
	require.FileExists(t, filepath.Join(s.dir, "orders-0", "00000000000000000030.log"))
	history, err := os.ReadFile(filepath.Join(s.dir, "orders-0", "leader-epoch-checkpoint"))
	require.NoError(t, err)
	require.Equal(t, "0\n3\n0 0\n2 10\n4 30\n", string(history))
}

func TestOpenTransactionIsOnlyAWarning(t *testing.T) {
	report := &Report{Partitions: []restore.Result{{OpenTransactions: []int64{17}}}}
	report.setRestoreResult(nil)
	require.True(t, report.OK)
	var text strings.Builder
	require.NoError(t, report.WriteText(&text))
	require.Contains(t, text.String(), "transaction at offset 17")
}
