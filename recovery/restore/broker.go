package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/walbridge/walbridge/internal/inputfile"
	"github.com/walbridge/walbridge/server/format/recordbatch"
)

// Broker is a broker that may have lost disks.
type Broker struct {
	Cluster string
	ID      int32
	// Dirs are the log directories to restore. Each must be missing, empty, or contain an unfinished restore of this broker.
	Dirs []string
	// Formatted are the broker's other log directories. A restore only removes blank logs from them.
	Formatted []string
	// Failures are the errors of the directories on failed disks. Kafka starts without those directories.
	Failures []error
}

// NewBroker returns a broker with these log directories, but without its IDs. It fails if this process cannot tell whether a
// directory is formatted, although the broker's user may be able to.
func NewBroker(dirs []string) (*Broker, error) {
	b := &Broker{}
	for _, dir := range dirs {
		_, err := os.Stat(filepath.Join(dir, metaFile))
		switch {
		case err == nil:
			b.Formatted = append(b.Formatted, filepath.Clean(dir))
		case errors.Is(err, fs.ErrNotExist):
			b.Dirs = append(b.Dirs, filepath.Clean(dir))
		case errors.Is(err, fs.ErrPermission) && !isOwner(dir):
			return nil, fmt.Errorf("%w: run restore as the broker's user, or as root", err)
		default:
			b.Failures = append(b.Failures, err)
		}
	}
	return b, nil
}

// isOwner reports whether this process's user owns a directory.
func isOwner(dir string) bool {
	info, err := os.Stat(dir)
	if err != nil {
		return false
	}
	owner, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(owner.Uid) == os.Geteuid()
}

// Has reports whether a formatted directory has the log of a partition, such as orders-3. A blank log does not count,
// because Kafka creates one in place of a log on a failed disk.
func (b *Broker) Has(partition string) bool {
	return slices.ContainsFunc(b.Formatted, func(dir string) bool { return hasFile(dir, partition) && !isBlank(dir, partition) })
}

// isBlank reports whether a log directory has a partition's log, and that log has never had a record. A log whose records
// have expired is not blank: the name of its empty segment shows its end offset.
func isBlank(dir, partition string) bool {
	const firstSegment = "00000000000000000000.log"
	files, err := os.ReadDir(filepath.Join(dir, partition))
	if err != nil {
		return false
	}
	for _, file := range files {
		if filepath.Ext(file.Name()) != ".log" {
			continue
		}
		if file.Name() != firstSegment || !hasNoBatch(filepath.Join(dir, partition, firstSegment)) {
			return false
		}
	}
	return true
}

// hasNoBatch reports whether a segment is empty, or has only zeros in place of its first batch's header. With preallocate=true,
// Kafka fills a new segment with zeros, and trims it only at a roll or a clean shutdown.
func hasNoBatch(segment string) bool {
	file, err := os.Open(segment)
	if err != nil {
		return false
	}
	defer file.Close()
	header, err := io.ReadAll(io.LimitReader(file, recordbatch.HeaderSize))
	return err == nil && !slices.ContainsFunc(header, func(b byte) bool { return b != 0 })
}

// EnclosingLogDir returns the broker's log directory that is or contains a path, or "" if there is none. The path need not exist.
func EnclosingLogDir(path string) (string, error) {
	dir, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	for !hasFile(dir, metaFile) && !hasFile(dir, markerFile) {
		if dir == filepath.Dir(dir) {
			return "", nil
		}
		dir = filepath.Dir(dir)
	}
	return dir, nil
}

// IsUnfinished reports whether an earlier run has begun to restore a directory.
func (b *Broker) IsUnfinished() bool {
	return slices.ContainsFunc(b.Dirs, func(dir string) bool { return hasFile(dir, markerFile) })
}

// During a restore, each log directory contains a marker file, which is renamed to meta.properties last. This prevents
// the broker from starting with incomplete logs.
const (
	markerFile = "walbridge-restore"
	metaFile   = "meta.properties"
)

// properties returns the content of meta.properties. It omits directory.id so that the broker generates a new one. With
// the old ID, the controller could treat the empty logs of replicated partitions as intact and make healthy replicas
// truncate.
func (b *Broker) properties() string {
	return fmt.Sprintf("version=1\ncluster.id=%s\nnode.id=%d\n", b.Cluster, b.ID)
}

// Check returns an error if the log directories cannot be restored into.
func (b *Broker) Check() error {
	for i, dir := range b.Dirs {
		if slices.Contains(b.Dirs[:i], dir) {
			return fmt.Errorf("duplicate log directory %s", dir)
		}
		if err := b.checkDir(dir); err != nil {
			return err
		}
	}
	return nil
}

func (b *Broker) checkDir(dir string) error {
	err := b.checkContent(dir)
	switch {
	case !errors.Is(err, os.ErrNotExist):
		return err
	case exists(filepath.Dir(dir)):
		return nil // A new volume does not have the log directory yet.
	default:
		return fmt.Errorf("%s does not exist: mount or create it, owned by the broker's user", dir)
	}
}

// checkContent returns an error unless dir is empty or belongs to an unfinished restore of this broker.
func (b *Broker) checkContent(dir string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	properties, err := inputfile.ReadIn(root, markerFile, inputfile.Settings)
	switch {
	case string(properties) == b.properties():
		return nil
	case err == nil:
		otherBroker := strings.Join(strings.Fields(string(properties)), ", ")
		return fmt.Errorf("%s contains an unfinished restore of another broker (%s): finish it or empty the directory",
			dir, otherBroker)
	case !errors.Is(err, os.ErrNotExist):
		return err
	}
	files, err := fs.ReadDir(root.FS(), ".")
	if err != nil {
		return err
	}
	for _, f := range files {
		if f.Name() != "lost+found" && f.Name() != markerFile+partialSuffix {
			return fmt.Errorf("%s has no %s, but is not empty (found %s): move its content away", dir, metaFile, f.Name())
		}
	}
	return nil
}

// AssignDirs sets each log's Dir. It balances the bytes by assigning the logs, largest first, to the directory with the
// fewest bytes so far. A log that an earlier run has begun to restore keeps its directory.
func (b *Broker) AssignDirs(logs []Log) {
	logBytes := map[*Log]int64{}
	for i := range logs {
		logBytes[&logs[i]] = logs[i].Plan().Bytes
	}
	largestFirst := slices.SortedFunc(maps.Keys(logBytes), func(x, y *Log) int {
		return cmp.Or(cmp.Compare(logBytes[y], logBytes[x]), strings.Compare(x.String(), y.String()))
	})
	dirBytes := make([]int64, len(b.Dirs))
	for _, l := range largestFirst {
		target := slices.IndexFunc(b.Dirs, func(dir string) bool {
			return hasFile(dir, l.String()) || hasFile(dir, l.partialName())
		})
		if target < 0 {
			target = slices.Index(dirBytes, slices.Min(dirBytes))
		}
		l.Dir = b.Dirs[target]
		dirBytes[target] += logBytes[l]
	}
}

// Restore writes the logs and the offset checkpoints. The broker cannot use the directories before [Broker.Commit]. Until
// then, Restore can be called again, and continues.
func (b *Broker) Restore(ctx context.Context, w *Writer, logs []Log) ([]Result, error) {
	for _, dir := range b.Dirs {
		if err := createLogDir(dir); err != nil {
			return nil, err
		}
	}
	if err := forEachDir(b.Dirs, b.markUnfinished); err != nil {
		return nil, err
	}
	if err := forEachDir(b.Formatted, func(root *os.Root) error { return removeBlankLogs(root, logs) }); err != nil {
		return nil, err
	}
	w.resume = true
	results, err := w.Write(ctx, logs)
	if err != nil {
		return results, err
	}
	return results, forEachDir(b.Dirs, func(root *os.Root) error { return finishLogDir(root, results) })
}

// Commit lets the broker use the restored directories. Each is complete by itself, so Commit can be interrupted.
func (b *Broker) Commit() error {
	return forEachDir(b.Dirs, func(root *os.Root) error {
		return errors.Join(root.Rename(markerFile, metaFile), syncDir(root, "."))
	})
}

// forEachDir calls f for each log directory, until it fails.
func forEachDir(dirs []string, f func(*os.Root) error) error {
	for _, dir := range dirs {
		root, err := os.OpenRoot(dir)
		if err != nil {
			return err
		}
		if err := errors.Join(f(root), root.Close()); err != nil {
			return fmt.Errorf("%s: %w", dir, err)
		}
	}
	return nil
}

// createLogDir creates a log directory if it is missing. Root gives it the owner of its parent.
func createLogDir(dir string) error {
	if exists(dir) {
		return nil
	}
	parent, err := os.OpenRoot(filepath.Dir(dir))
	if err != nil {
		return err
	}
	defer parent.Close()
	name := filepath.Base(dir)
	if err := parent.Mkdir(name, 0o755); err != nil {
		return fmt.Errorf("create %s: %w", dir, err)
	}
	return errors.Join(chownToOwner(parent, name), syncDir(parent, "."))
}

func (b *Broker) markUnfinished(root *os.Root) error {
	return errors.Join(writeFile(root, markerFile, b.properties()), syncDir(root, "."))
}

// removeBlankLogs removes the blank logs that the restored ones replace. Kafka does not start with two logs of one partition.
func removeBlankLogs(root *os.Root, logs []Log) error {
	for _, l := range logs {
		if !isBlank(root.Name(), l.String()) {
			continue
		}
		if err := root.RemoveAll(l.String()); err != nil {
			return err
		}
	}
	return syncDir(root, ".")
}

// finishLogDir writes a log directory's offset checkpoints and sets file ownership.
func finishLogDir(root *os.Root, results []Result) error {
	var logStarts, highWatermarks []string
	for _, r := range results {
		if filepath.Dir(r.Dir) != filepath.Clean(root.Name()) {
			continue
		}
		highWatermark := max(r.highWatermark, r.LogStart)
		logStarts = append(logStarts, fmt.Sprintf("%s %d %d", r.Topic, r.Partition, r.LogStart))
		highWatermarks = append(highWatermarks, fmt.Sprintf("%s %d %d", r.Topic, r.Partition, highWatermark))
	}
	return errors.Join(
		removePartialLogs(root),
		writeCheckpoint(root, "log-start-offset-checkpoint", logStarts),
		writeCheckpoint(root, "replication-offset-checkpoint", highWatermarks),
		syncDir(root, "."),
		chownToOwner(root, "."),
	)
}

// removePartialLogs removes what an earlier run has left of a topic that was deleted since. Kafka does not start with a
// directory whose name it cannot parse.
func removePartialLogs(root *os.Root) error {
	names, err := fs.Glob(root.FS(), "*"+partialSuffix)
	for _, name := range names {
		err = errors.Join(err, root.RemoveAll(name))
	}
	return err
}

// writeCheckpoint writes a file in Kafka's checkpoint format: the version 0, the number of entries, and the entries,
// each on its own line.
func writeCheckpoint(root *os.Root, path string, entries []string) error {
	var content strings.Builder
	fmt.Fprintf(&content, "0\n%d\n", len(entries))
	for _, entry := range entries {
		fmt.Fprintln(&content, entry)
	}
	return writeFile(root, path, content.String())
}

// chownToOwner transfers a directory and its content to the owner of root, if this process has the privilege.
func chownToOwner(root *os.Root, dir string) error {
	if !isRoot() {
		return nil
	}
	info, err := root.Stat(".")
	if err != nil {
		return err
	}
	owner, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return nil
	}
	return fs.WalkDir(root.FS(), dir, func(path string, _ fs.DirEntry, err error) error {
		return errors.Join(err, root.Lchown(path, int(owner.Uid), int(owner.Gid)))
	})
}

func isRoot() bool { return os.Geteuid() == 0 }

func hasFile(dir, file string) bool { return exists(filepath.Join(dir, file)) }

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
