package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

const (
	groupsTopic, groupsPartitions = "read", 100
	// commitInterval is the time between two commits of one offset, whose latencies are measured.
	commitInterval = 20 * time.Millisecond
	groupsTimeout  = 5 * time.Minute
)

// groupsBed is one broker that coordinates all groups.
type groupsBed struct{ *testbed.Testbed }

// groupsUse is what a broker has used while a client has committed steadily.
type groupsUse struct {
	// cpuPercent is in % of a core, without JIT compilation.
	cpuPercent, liveHeapMB float64
	elapsed                time.Duration
	commitMillis           []float64
}

// scaleGroupsPart compares a broker that backs up 500,000 offsets with the same broker after the topic's deselection.
func scaleGroupsPart(t *trial) []Row {
	const scans = 3
	count := 5000
	if quick {
		count = 50
	}
	bed, err := testbed.Start(t.ctx, testbed.Config{
		Dir: t.tempDir(testbed.TmpfsDir()), Zones: 1, NoProxies: true, Benchmark: true, Upload: groupsTopic,
		Kafka: kafka.Config{Heap: "1g", Properties: map[string]string{"offsets.topic.num.partitions": "50"}},
	})
	require.NoError(t, err)
	t.stopWith(bed.Close)
	t.cleanup(bed.ExitErr)
	b := groupsBed{bed}
	b.createGroups(t, count)

	// The first scans warm up the JVM. The measurement begins and ends with a snapshot, so it has as many scans as pauses.
	b.commitWhile(t, b.untilSnapshots(2))
	busy := new(machine).measureBusy(t)
	ours := b.measure(t, b.untilSnapshots(scans))
	// Deleting the dynamic property would restore the broker's static one.
	require.NoError(t, kafka.Configure(t.ctx, bed.Admin(), []kadm.AlterConfig{kafka.Setting(backupKey, "none")}))
	t.sleep(3 * time.Second) // The agent applies the setting.
	end, snapshots := time.Now().Add(ours.elapsed), b.snapshots()
	control := b.measure(t, func() bool { return time.Now().Before(end) })
	require.Equal(t, snapshots, b.snapshots(), "the control must not scan")

	conditions := fmt.Sprintf("%d offsets of %d groups", count*groupsPartitions, count)
	commits := func(name string, q float64) Row {
		return Row{
			Name: name, Unit: "ms", Value: quantile(ours.commitMillis, q), Baseline: quantile(control.commitMillis, q),
			Busy: busy(), Note: fmt.Sprintf("%s; %d commits", conditions, len(ours.commitMillis)),
		}
	}
	return []Row{
		{
			Name: "scale.groups_cpu_percent", Unit: "% of a core", Value: ours.cpuPercent - control.cpuPercent, Busy: busy(),
			Note: fmt.Sprintf("%s, a snapshot every %.0f s; the broker uses %.1f %%, and %.1f %% without a selected topic",
				conditions, ours.elapsed.Seconds()/scans, ours.cpuPercent, control.cpuPercent),
		},
		{Name: "scale.groups_live_heap", Unit: "MB", Value: ours.liveHeapMB, Baseline: control.liveHeapMB, Busy: busy(), Note: conditions},
		commits("scale.groups_commit_p50", 0.5),
		commits("scale.groups_commit_p99", 0.99),
	}
}

func (b groupsBed) createGroups(t *trial, count int) {
	const concurrency = 50
	require.NoError(t, b.CreateTopic(t.ctx, groupsTopic, groupsPartitions, nil))
	offsets := kadm.Offsets{}
	for partition := range int32(groupsPartitions) {
		offsets.AddOffset(groupsTopic, partition, 1_000_000_000, 3)
	}
	var running errgroup.Group
	running.SetLimit(concurrency)
	for group := range count {
		running.Go(func() error {
			return await.Until(t.ctx, groupsTimeout, "a group has offsets", func(ctx context.Context) error {
				return b.Admin().CommitAllOffsets(ctx, fmt.Sprint("group-", group), offsets)
			})
		})
	}
	require.NoError(t, running.Wait())
}

// snapshots counts the snapshots whose first part is stored.
func (b groupsBed) snapshots() int {
	return len(slices.DeleteFunc(b.Buckets[0].Keys(), func(key string) bool {
		return !strings.Contains(key, "/groups/") || !strings.HasSuffix(key, "-0")
	}))
}

// untilSnapshots returns a function that is true until some more snapshots are stored.
func (b groupsBed) untilSnapshots(count int) func() bool {
	want := b.snapshots() + count
	return func() bool { return b.snapshots() < want }
}

// commitWhile commits steadily, and returns the latencies in ms.
func (b groupsBed) commitWhile(t *trial, continues func() bool) (latencies []float64) {
	ctx, cancel := context.WithTimeout(t.ctx, groupsTimeout)
	defer cancel()
	tick := time.NewTicker(commitInterval)
	defer tick.Stop()
	for continues() {
		<-tick.C
		offsets, start := kadm.Offsets{}, time.Now()
		offsets.AddOffset(groupsTopic, 0, start.UnixMilli(), 3)
		require.NoError(t, b.Admin().CommitAllOffsets(ctx, "steady", offsets))
		latencies = append(latencies, millis(time.Since(start)))
	}
	return latencies
}

func (b groupsBed) measure(t *trial, continues func() bool) groupsUse {
	pid := b.Zones[0].Broker.PID()
	used := func() time.Duration { return cpuTimeOf(t, pid) - compilerTime(t, pid) }
	start, before := time.Now(), used()
	use := groupsUse{commitMillis: b.commitWhile(t, continues), elapsed: time.Since(start)}
	use.cpuPercent = 100 * (used() - before).Seconds() / use.elapsed.Seconds()
	t.sleep(3 * time.Second) // The scan ends.
	use.liveHeapMB = liveHeapMB(t, pid)
	return use
}

// liveHeapMB returns the size of a JVM's objects after a full collection.
func liveHeapMB(t *trial, pid int) float64 {
	java, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
	require.NoError(t, err)
	histogram, err := exec.CommandContext(t.ctx, filepath.Join(filepath.Dir(java), "jcmd"), strconv.Itoa(pid), "GC.class_histogram").Output()
	require.NoError(t, err)
	fields := strings.Fields(string(histogram)) // The last line is: Total, the number of objects, their bytes.
	bytes, err := strconv.ParseFloat(fields[len(fields)-1], 64)
	require.NoError(t, err)
	return bytes / 1e6
}
