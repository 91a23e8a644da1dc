package restore

import (
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"math"
	"os"
	"syscall"

	"golang.org/x/sync/semaphore"
)

const (
	// totalBufferBytes is divided among the write buffers of all partitions, within minBufferBytes and maxBufferBytes for each.
	totalBufferBytes               = 32 << 20
	minBufferBytes, maxBufferBytes = 4 << 10, 128 << 10
	// spareFiles are for the directories and the metadata files that are opened concurrently.
	spareFiles = 4 * concurrency
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// OpenFileLimit returns the number of files and sockets that the process may have open. A [Writer] uses at most half of them.
func OpenFileLimit() int {
	limit := syscall.Rlimit{Cur: 1024}
	_ = syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) // It fails only for invalid arguments.
	return int(min(limit.Cur, math.MaxInt32))
}

// activeFiles shares the memory and the open files among the active segments of all partitions. Any number of partitions can then be
// written at once, so that the backup is read only once.
type activeFiles struct {
	bufferBytes int
	// open counts the files that stay open.
	open *semaphore.Weighted
}

func newActiveFiles(partitions int) activeFiles {
	return activeFiles{
		bufferBytes: min(max(totalBufferBytes/max(partitions, 1), minBufferBytes), maxBufferBytes),
		open:        semaphore.NewWeighted(int64(max(OpenFileLimit()/2-spareFiles, 0))),
	}
}

// segmentFile is the file of an active segment. One of Finish and Abort must be called.
type segmentFile interface {
	io.Writer
	// Finish makes the file durable, and closes it.
	Finish() error
	Abort()
}

// create creates an empty file. It stays open if the limit allows that.
func (a activeFiles) create(root *os.Root, name string) (segmentFile, error) {
	f, err := root.Create(name)
	if err != nil {
		return nil, err
	}
	if a.open.TryAcquire(1) {
		return openFile{f, a.open}, nil
	}
	return reopenedFile{root: root, name: name, written: crc32.New(castagnoli)}, f.Close()
}

// openFile is a segmentFile that stays open.
type openFile struct {
	*os.File
	open *semaphore.Weighted
}

func (f openFile) Finish() error {
	defer f.open.Release(1)
	return errors.Join(f.Sync(), f.Close())
}

func (f openFile) Abort() {
	defer f.open.Release(1)
	_ = f.Close()
}

// reopenedFile is a segmentFile that is open only during each write.
type reopenedFile struct {
	root    *os.Root
	name    string
	written hash.Hash32
}

func (r reopenedFile) Write(p []byte) (int, error) {
	f, err := r.root.OpenFile(r.name, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return 0, err
	}
	n, err := f.Write(p)
	_, _ = r.written.Write(p[:n]) // A hash returns no error.
	return n, errors.Join(err, f.Close())
}

// Finish also reads the file back. Linux can forget a failed writeback of a file that is not open, and fsync then succeeds.
func (r reopenedFile) Finish() error {
	f, err := r.root.OpenFile(r.name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := f.Sync(); err != nil {
		return err
	}
	stored := crc32.New(castagnoli)
	if _, err := io.Copy(stored, f); err != nil {
		return err
	}
	if stored.Sum32() != r.written.Sum32() {
		return fmt.Errorf("%s does not have the bytes that were written to it; check the disk", f.Name())
	}
	return nil
}

func (reopenedFile) Abort() {}
