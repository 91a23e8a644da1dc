//go:build integration && release

package upload_test

import (
	"context"
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/load"
)

const churnTopicPrefix = "wal-churn-"

// testNoLeak repeatedly toggles the upload, restarts the daemon, and creates and deletes a topic. The broker must end up
// with no more threads and file descriptors than after the first round.
func (s *noHarmSuite) testNoLeak(t *testing.T) {
	const rounds = 5
	s.churn(t, 0)
	// The agent reconnects in the background, so one sample can miss a connection.
	limits := map[string]int{}
	for range 10 {
		for kind, n := range s.resources(t) {
			limits[kind] = max(limits[kind], n)
		}
		time.Sleep(300 * time.Millisecond)
	}
	t.Logf("after the first round: %v", limits)
	limits["files of deleted topics"] = 0
	// The reader pool starts its threads on first use, which depends on timing. Its limit is the default of
	// remote.wal.log.manager.thread.pool.size; awaitUploadReleased proves that no earlier pool has survived.
	limits["walbridge-wal-t"] = 2

	for round := 1; round < rounds; round++ {
		s.churn(t, round)
	}
	require.Empty(t, logLines(t, s.leader, "Unexpected error in thread"))
	fixture.Eventually(t, "the broker releases its resources", func(context.Context) (err error) {
		for kind, n := range s.resources(t) {
			err = errors.Join(err, fixture.ErrorUnless(n <= limits[kind], "%s: %d, limit %d", kind, n, limits[kind]))
		}
		return err
	})
	t.Logf("after the last round: %v", s.resources(t))
	s.switchOff(t)
	s.switchOn(t)
}

func (s *noHarmSuite) churn(t *testing.T, round int) {
	topic := churnTopicPrefix + strconv.Itoa(round)
	createTopic(t, s.Cluster, topic, nil, 1)
	require.NoError(t, load.Run(t.Context(), mixedLoad(s.Cluster, recordsPerLoad/4, topic)))
	s.switchOff(t)
	s.switchOn(t)
	s.daemon.Kill()
	require.NoError(t, load.Run(t.Context(), mixedLoad(s.Cluster, recordsPerLoad/4, topic)))
	require.NoError(t, s.daemon.Start(t.Context()))
	s.awaitUploaded(t, topic)
	_, err := s.Admin().DeleteTopic(t.Context(), topic)
	require.NoError(t, err)
	awaitMBean(t, s.leader, "the topic is no longer uploaded", func(m mbean) bool { return m.Partitions == 2*partitionsPerTopic })
}

// awaitUploadReleased waits until a disabled upload has no threads and no reachable objects.
func (s *noHarmSuite) awaitUploadReleased(t *testing.T) {
	t.Helper()
	fixture.Eventually(t, "only the threads of the other features remain", func(context.Context) error {
		names := slices.DeleteFunc(s.threads(t, "walbridge"), func(name string) bool {
			// Linux truncates the names. Kafka 3.9 has an unsupported feature.
			return slices.Contains([]string{"walbridge-relay", "walbridge-sessi", "walbridge-accou", "walbridge-repor"}, name)
		})
		return fixture.ErrorUnless(len(names) == 0, "threads: %q", names)
	})
	fixture.Eventually(t, "the upload is garbage collected", func(context.Context) (err error) {
		live := strings.Fields(string(runJDKTool(t, "jcmd", strconv.Itoa(s.leader.PID()), "GC.class_histogram")))
		for _, class := range []string{
			"io.walbridge.agent.backup.BackupRun", "io.walbridge.agent.upload.UploadCursor",
			"io.walbridge.agent.upload.PendingSection", "io.walbridge.shim.GrpcRemoteWalStorageManager",
		} {
			err = errors.Join(err, fixture.ErrorUnless(!slices.Contains(live, class), "live instances of %s", class))
		}
		return err
	})
}

// resources counts the agent's threads by name, and the file descriptors that it could leak by kind.
func (s *noHarmSuite) resources(t *testing.T) map[string]int {
	counts := map[string]int{}
	for _, name := range s.threads(t, "walbridge") {
		counts[strings.TrimRight(name, "-0123456789")]++
	}
	isUnixSocket := map[string]bool{}
	for line := range strings.Lines(fixture.ReadFile(t, "/proc/net/unix")) {
		if fields := strings.Fields(line); len(fields) > 6 {
			isUnixSocket["socket:["+fields[6]+"]"] = true
		}
	}
	for _, fd := range glob(t, "/proc", strconv.Itoa(s.leader.PID()), "fd/*") {
		switch target, err := os.Readlink(fd); {
		case err != nil: // Closed since the listing.
		case strings.HasPrefix(target, "anon_inode:"):
			counts[target]++
		case isUnixSocket[target]:
			counts["Unix sockets"]++
		case strings.HasSuffix(target, ".jar"):
			counts["jars"]++
		case strings.Contains(target, churnTopicPrefix):
			counts["files of deleted topics"]++
		}
	}
	require.NotEmpty(t, counts)
	return counts
}

// threads returns the leader's thread names that have the prefix. Linux truncates them to 15 bytes.
func (s *noHarmSuite) threads(t *testing.T, prefix string) (names []string) {
	for _, path := range glob(t, "/proc", strconv.Itoa(s.leader.PID()), "task/*/comm") {
		if name, err := os.ReadFile(path); err == nil && strings.HasPrefix(string(name), prefix) {
			names = append(names, strings.TrimSpace(string(name)))
		}
	}
	return names
}
