package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"golang.org/x/sys/unix"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/file"
	"github.com/walbridge/walbridge/integration/harness/artifact"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/segment/segmenttest"
)

func restoreGroup(ctx context.Context) ([]Row, error) {
	return runBenchmarks(ctx,
		benchmark{[]string{"restore.throughput"}, restoreThroughputRows},
		benchmark{[]string{"restore.catalog_rss", "restore.catalog_seconds"}, catalogRSS},
		benchmark{[]string{"restore.failover_seconds"}, failoverRows},
	)
}

// restoreThroughputRows compares the throughput of `walbridge restore` with that of cp.
func restoreThroughputRows(ctx context.Context) ([]Row, error) {
	dir, err := os.MkdirTemp("", "walbridge-restore-") // On a disk, as a broker's logs.
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	binary, err := artifact.Daemon()
	if err != nil {
		return nil, err
	}
	l := lostBroker{dir: dir, binary: binary}
	if err := l.store(); err != nil {
		return nil, err
	}
	if _, err := l.restore(ctx, "restored"); err != nil {
		return nil, err
	}
	restored, copied, err := interleave(l.restore, l.copy,
		func(write func(context.Context, string) (time.Duration, error)) (float64, error) {
			elapsed, writeErr := write(ctx, "new")
			return lostBytes / 1e6 / elapsed.Seconds(), errors.Join(writeErr, os.RemoveAll(filepath.Join(dir, "new")))
		})
	return []Row{compare("restore.throughput", "MB/s", restored, copied, ">=", 0.6)}, err
}

const (
	lostPartitions = 16
	lostObjects    = 8
	lostFrames     = 32
	lostBatches    = 4
	// lostBatch is Kafka's batch.size.
	lostBatch = 16 << 10
	lostBytes = lostPartitions * lostObjects * lostFrames * lostBatches * lostBatch
)

// lostBroker is a broker that has lost its disks, and whose WAL is in three file:// buckets.
type lostBroker struct{ dir, binary string }

// store writes the daemon's config file and fills the buckets.
func (l lostBroker) store() error {
	config := fmt.Sprintf("cluster_id: %s\nbroker_id: %d\nzones:\n", clusterID, brokerID)
	for _, zone := range []string{"a", "b", "c"} {
		config += fmt.Sprintf("  - {name: %s, url: \"file://%s\"}\n", zone, filepath.Join(l.dir, zone))
		if err := file.Init(filepath.Join(l.dir, zone)); err != nil {
			return err
		}
	}
	if err := os.WriteFile(l.config(), []byte(config), 0o600); err != nil {
		return err
	}
	opened := ulid.Timestamp(time.Now().Add(-time.Hour))
	for object := range lostObjects {
		var content []byte
		for f := range lostFrames {
			encoded, err := encodeFrame(int64(object*lostFrames+f) * lostBatches)
			if err != nil {
				return err
			}
			content = append(content, encoded...)
		}
		id := frame.ObjectID{Broker: brokerID, Incarnation: 1, ULID: ulid.MustNew(opened+uint64(object), ulid.DefaultEntropy())}
		for _, zone := range []string{"a", "b", "c"} {
			path := filepath.Join(l.dir, zone, id.Name(clusterID))
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, content, 0o644)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (l lostBroker) config() string { return filepath.Join(l.dir, "walbridge.yaml") }

// encodeFrame encodes a frame with single-record batches for each partition, starting at offset.
func encodeFrame(offset int64) ([]byte, error) {
	id := make([]byte, 16)
	id[0] = 1
	var sections []frame.Section
	for partition := range lostPartitions {
		var section []byte
		for i := range int64(lostBatches) {
			records := make([]byte, lostBatch-segmenttest.Overhead)
			for n := range records { // Avoid zero pages, which a disk may optimize.
				records[n] = byte(n * (partition + 7) >> 3)
			}
			section = append(section, segmenttest.BatchOf(records, offset+i, 1, 0, 1)...)
		}
		sections = append(sections, frame.Section{Chunks: [][]byte{section}, Entry: &framev1.Entry{
			TopicId: id, Topic: "lost", Partition: int32(partition), SegmentId: id, Restorable: true,
			Lineage:    []*framev1.EpochStart{{}},
			BaseOffset: offset, LastOffset: offset + lostBatches - 1, MaxTimestampMs: 1, LogDirId: id, SegmentBytes: 1 << 30,
			Length: uint32(len(section)), Crc32C: backends.Checksum(section),
		}})
	}
	f, err := frame.Encode(frame.Identity{ClusterID: clusterID, BrokerID: brokerID, Incarnation: 1}, sections)
	if err != nil {
		return nil, err
	}
	return f.Bytes, nil
}

// restore runs `walbridge restore`, which fsyncs its output.
func (l lostBroker) restore(ctx context.Context, to string) (time.Duration, error) {
	to = filepath.Join(l.dir, to)
	if err := errors.Join(os.Mkdir(to, 0o755), l.evictPageCache()); err != nil {
		return 0, err
	}
	return execute(exec.CommandContext(ctx, l.binary, "restore", "--config", l.config(), "--only-broker", "--log-dir", to))
}

// copy copies the same logs from disk to disk.
func (l lostBroker) copy(ctx context.Context, to string) (time.Duration, error) {
	if err := l.evictPageCache(); err != nil {
		return 0, err
	}
	return execute(exec.CommandContext(ctx, "sh", "-c", `cp -r "$0" "$1" && find "$1" -type f -exec sync {} +`,
		filepath.Join(l.dir, "restored"), filepath.Join(l.dir, to)))
}

func execute(c *exec.Cmd) (time.Duration, error) {
	start := time.Now()
	if out, err := c.CombinedOutput(); err != nil {
		return 0, fmt.Errorf("%s: %w: %s", strings.Join(c.Args, " "), err, out)
	}
	return time.Since(start), nil
}

// evictPageCache evicts the benchmark's files from the page cache.
func (l lostBroker) evictPageCache() error {
	return filepath.WalkDir(l.dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		return errors.Join(f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)) // Dirty pages are not evicted.
	})
}
