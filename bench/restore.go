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
	"github.com/walbridge/walbridge/integration/harness/artifact"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/segment/segmenttest"
)

// restoreGroup measures how fast a lost broker gets its logs back.
func restoreGroup(ctx context.Context) ([]Row, error) {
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
	var rates [2][]float64
	block := func(rates *[]float64, write func(context.Context, string) (time.Duration, error)) func() error {
		return func() error {
			to := filepath.Join(dir, "new")
			took, err := write(ctx, "new")
			*rates = append(*rates, lostBytes/1e6/took.Seconds())
			return errors.Join(err, os.RemoveAll(to))
		}
	}
	if err := interleave(minBlocks, block(&rates[0], l.restore), block(&rates[1], l.copy)); err != nil {
		return nil, err
	}
	return []Row{compare("restore.throughput", "MB/s", median(rates[0]), median(rates[1]), ">=", 0.6)}, nil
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

// lostBroker is what three zones have of a broker that has lost its disks.
type lostBroker struct{ dir, binary string }

// store makes the zones: objects with many frames, and in each frame some batches of each partition.
func (l lostBroker) store() error {
	config := fmt.Sprintf("cluster_id: %s\nbroker_id: %d\nzones:\n", clusterID, brokerID)
	for _, zone := range []string{"a", "b", "c"} {
		config += fmt.Sprintf("  - {name: %s, url: \"file://%s\"}\n", zone, filepath.Join(l.dir, zone))
	}
	if err := os.WriteFile(l.config(), []byte(config), 0o600); err != nil {
		return err
	}
	opened := ulid.Timestamp(time.Now().Add(-time.Hour))
	for object := range lostObjects {
		var content []byte
		for f := range lostFrames {
			encoded, err := lostFrame(int64(object*lostFrames+f) * lostBatches)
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

// lostFrame has some batches of one record from an offset on, for each partition.
func lostFrame(offset int64) ([]byte, error) {
	id := make([]byte, 16)
	id[0] = 1
	var sections []frame.Section
	for partition := range lostPartitions {
		var section []byte
		for i := range int64(lostBatches) {
			records := make([]byte, lostBatch-segmenttest.Overhead)
			for n := range records { // No disk shall find them all equal.
				records[n] = byte(n * (partition + 7) >> 3)
			}
			section = append(section, segmenttest.BatchOf(records, offset+i, 1, 0, 1)...)
		}
		sections = append(sections, frame.Section{Chunks: [][]byte{section}, Entry: &framev1.Entry{
			TopicId: id, Topic: "lost", Partition: int32(partition), SegmentId: id, Restorable: true, Lineage: []*framev1.EpochStart{{}},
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

// restore runs the command. It syncs what it writes.
func (l lostBroker) restore(ctx context.Context, to string) (time.Duration, error) {
	to = filepath.Join(l.dir, to)
	if err := errors.Join(os.Mkdir(to, 0o755), l.forget()); err != nil {
		return 0, err
	}
	return execute(exec.CommandContext(ctx, l.binary, "restore", "--config", l.config(), "--only-broker", "--log-dir", to))
}

// copy copies the same logs from disk to disk.
func (l lostBroker) copy(ctx context.Context, to string) (time.Duration, error) {
	if err := l.forget(); err != nil {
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

// forget has the system forget the content of all files, so that they are read from the disk. It leaves others' alone.
func (l lostBroker) forget() error {
	return filepath.WalkDir(l.dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		return errors.Join(f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)) // It keeps what is not on disk yet.
	})
}
