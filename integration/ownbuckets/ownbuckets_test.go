//go:build integration && release

// Package ownbuckets_test is `make test-bucket`, which tests the whole product on the buckets of a daemon's configuration.
package ownbuckets_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/backends/registry"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/format/frame"
)

// configVariable names the environment variable with the path of the configuration. `make test-bucket` sets it.
const configVariable = "WALBRIDGE_TEST_CONFIG"

// maxDollars is the announced price of a run. The runs on the fakes check it.
const maxDollars = 0.25

const (
	syncTopic, relayedTopic = "synchronous", "relayed"
	partitions              = 6
	// earlyArchive moves objects to the archive after two or three minutes.
	earlyArchive = "retention: 1m\ncombine: {object_age: 5s}\ntimeouts: {copy: 5s}\n"
)

// TestOwnBuckets tests the configuration that configVariable names. Without one, it tests itself on MinIO and on fakes.
func TestOwnBuckets(t *testing.T) {
	configFile := os.Getenv(configVariable)
	if configFile == "" {
		testOnLocalServers(t)
		return
	}
	c, err := config.Load(configFile, registry.Validate)
	require.NoError(t, err)
	prefix := "walbridge-test-" + rand.Text()
	fmt.Printf("This takes about six minutes, and costs at most $%.2f at list prices.\n", maxDollars)
	fmt.Printf("It works only below %s/ in each bucket. If you interrupt it, delete that directory.\n\n", prefix)

	r := &run{config: c, buckets: bucketsOf(t, c, prefix)}
	t.Cleanup(func() { r.report.print() })
	t.Cleanup(func() { r.report.add("clean up", r.cleanUp(t)) })
	for _, b := range r.buckets {
		r.report.add(b.label+": write, list and delete", b.checkAccess(t.Context()))
	}
	require.True(t, r.report.hasPassed(), "a bucket cannot be used")
	// The zones have the same kind of bucket, so the first stands for all.
	for _, b := range slices.Concat(r.buckets[:1], r.buckets[len(c.Zones):]) {
		r.report.step(t, b.label+": conformance", b.testConformance)
	}
	r.testProduct(t)
}

// run is one run on a user's buckets.
type run struct {
	config *config.Config
	// buckets are the zones, followed by the archive if there is one.
	buckets []bucket
	report  report

	cluster *fixture.Cluster
	// acknowledged is the producer of syncTopic.
	acknowledged *load.Steady
}

// testProduct runs the steps on three brokers, until one fails.
func (r *run) testProduct(t *testing.T) {
	const start = "three brokers and their daemons start"
	r.report.begin(start)
	r.cluster = fixture.Start(t, r.testbedConfig(t))
	r.report.pass()

	hasPassed := r.report.step(t, "synchronous backup", r.testSyncBackup) && r.report.step(t, "relay", r.testRelay)
	if r.config.Archive == "" {
		r.report.skip("move to the archive", "there is no archive")
	} else {
		hasPassed = hasPassed && r.report.step(t, "move to the archive", r.testArchive)
	}
	if hasPassed {
		r.report.step(t, "replay of a deleted topic", r.testReplay)
	}
}

// testbedConfig keeps the buckets, the quorum and the route check of the user's configuration.
func (r *run) testbedConfig(t *testing.T) testbed.Config {
	cfg := testbed.Config{
		Buckets:      map[string]string{},
		Kafka:        kafka.Config{Properties: map[string]string{"walbridge.backup.sync.topics": syncTopic}},
		Relay:        map[string]string{"allow_nat_route": fmt.Sprint(r.config.Relay.AllowNATRoute)},
		FreeRequests: true,
		DaemonYAML:   fmt.Sprintf("quorum: %d\n%s", r.config.Quorum, earlyArchive),
	}
	for i, b := range r.buckets {
		url := b.subdirectory(t, productDir).url.String()
		if i < len(r.config.Zones) {
			cfg.Buckets[testbed.ZoneName(i)] = url
		} else {
			cfg.DaemonYAML += fmt.Sprintf("archive: %q\n", url)
		}
	}
	return cfg
}

// productDir is the daemons' directory below the run's prefix.
const productDir = "brokers"

func (r *run) testSyncBackup(t *testing.T) {
	require.NoError(t, r.cluster.CreateTopic(t.Context(), syncTopic, partitions, nil))
	r.acknowledged = r.cluster.Produce(t, load.SteadyConfig{Topic: syncTopic, Partitions: partitions, Rate: 50, Pipelined: true})
	r.measureAcks(t, r.acknowledged, 1000)
	r.walbridge(t, "backup", "verify", "--read-data")
}

func (r *run) testRelay(t *testing.T) {
	const records, recordBytes = 1000, 10_000
	ctx, c := t.Context(), r.cluster
	require.NoError(t, c.CreateTopic(ctx, relayedTopic, partitions, map[string]string{"remote.wal.storage.enable": "true"}))
	require.NoError(t, c.SetRelay(ctx, true))
	producer := c.Produce(t, load.SteadyConfig{Topic: relayedTopic, Partitions: partitions, Rate: 50, Bytes: recordBytes, Pipelined: true})
	storedBytes := func(ctx context.Context) (total int, err error) {
		for _, z := range c.Zones {
			bytes, err := z.StoredBytes(ctx, relayedTopic)
			if err != nil {
				return 0, err
			}
			total += bytes
		}
		return total, nil
	}
	fixture.Eventually(t, "the followers read from the buckets", func(ctx context.Context) error {
		bytes, err := storedBytes(ctx)
		return errors.Join(err, fixture.ErrorUnless(bytes > 400*recordBytes, "they have read %d bytes", bytes))
	})

	storedBefore, err := storedBytes(ctx)
	require.NoError(t, err)
	ackedBefore := producer.Acked()
	r.measureAcks(t, producer, records)
	_, err = c.CompareReplicas(ctx, relayedTopic)
	require.NoError(t, err)
	storedAfter, err := storedBytes(ctx)
	require.NoError(t, err)
	replicated := (len(c.Zones) - 1) * (producer.Acked() - ackedBefore) * recordBytes
	share := min(1, float64(storedAfter-storedBefore)/float64(replicated))
	r.report.note("about %.0f %% through the buckets", 100*share)
	require.Greater(t, share, 0.5, "the share of the replication that went through the buckets; see walbridge trial for the cause")
	require.NoError(t, c.SetRelay(ctx, false))
}

// measureAcks notes the latency of some records after a warm-up. It then stops the producer, and verifies the topic.
func (r *run) measureAcks(t *testing.T, producer *load.Steady, records int) {
	ctx := fixture.Deadline(t, 2*time.Minute)
	require.NoError(t, producer.AwaitAcks(ctx, records/4))
	start := time.Now()
	require.NoError(t, producer.AwaitAcks(ctx, records))
	require.NoError(t, errors.Join(producer.Stop(ctx), producer.Err(), producer.Verify(ctx)))

	var latencies []time.Duration
	for _, ack := range producer.Acks(start) {
		latencies = append(latencies, ack.Latency)
	}
	slices.Sort(latencies)
	median, p99 := latencies[len(latencies)/2], latencies[len(latencies)*99/100]
	r.report.note("acks=all takes %d ms (p99 %d)", median.Milliseconds(), p99.Milliseconds())
}

// testArchive waits until only the archive has a window of each broker, so that the replay needs it.
func (r *run) testArchive(t *testing.T) {
	for _, z := range r.cluster.Zones {
		dir := frame.Dir(r.cluster.Cluster.ID, int32(z.Broker.ID))
		require.NoError(t, await.Until(t.Context(), 6*time.Minute, "a window has moved to the archive", func(ctx context.Context) error {
			if _, err := z.Daemon.Run(ctx, "backup", "gc"); err != nil {
				return errors.Join(err, await.Sleep(ctx, 10*time.Second))
			}
			if r.hasArchivedWindow(t, dir) {
				return nil
			}
			return errors.Join(fmt.Errorf("broker %d has none", z.Broker.ID), await.Sleep(ctx, 10*time.Second))
		}))
	}
}

// hasArchivedWindow reports whether the archive has a window below dir that no zone has.
func (r *run) hasArchivedWindow(t *testing.T, dir string) bool {
	windowsIn := func(b bucket) (windows []string) {
		client, err := b.subdirectory(t, productDir).open(t.Context())
		require.NoError(t, err)
		defer client.Close()
		names, err := backendtest.Names(t.Context(), client, dir)
		require.NoError(t, err)
		for _, name := range names {
			if _, _, err := frame.ParseName(name); err == nil {
				windows = append(windows, path.Dir(name))
			}
		}
		return windows
	}
	zones, archive := r.buckets[:len(r.config.Zones)], r.buckets[len(r.config.Zones)]
	archived := windowsIn(archive)
	for _, zone := range zones {
		zonal := windowsIn(zone)
		archived = slices.DeleteFunc(archived, func(window string) bool { return slices.Contains(zonal, window) })
	}
	return len(archived) > 0
}

func (r *run) testReplay(t *testing.T) {
	ctx, c := fixture.Deadline(t, 2*time.Minute), r.cluster
	_, err := c.Admin().DeleteTopic(ctx, syncTopic)
	require.NoError(t, err)
	fixture.Eventually(t, "the backup has the topic as deleted", func(context.Context) error {
		listing := r.walbridge(t, "backup", "list")
		return fixture.ErrorUnless(strings.Contains(listing, "deleted"), "%s", listing)
	})
	r.walbridge(t, "backup", "replay", "--topic", syncTopic, "--bootstrap-server", c.Zones[0].Broker.Address())
	require.NoError(t, r.acknowledged.Verify(ctx))
	r.report.note("all %d records are back", r.acknowledged.Acked())
}

// walbridge runs a command with the configuration of a daemon, and requires it to succeed.
func (r *run) walbridge(t *testing.T, args ...string) string {
	t.Helper()
	out, err := r.cluster.Zones[0].Daemon.Run(fixture.Deadline(t, 2*time.Minute), args...)
	require.NoError(t, err, "%s", out)
	return string(out)
}

// cleanUp deletes everything below the run's prefix, in as many buckets as it can.
func (r *run) cleanUp(t *testing.T) error {
	var errs []error
	for _, b := range r.buckets {
		errs = append(errs, b.deleteAll())
	}
	err := errors.Join(errs...)
	if err != nil {
		t.Errorf("objects may remain: %v", err)
	}
	return err
}
