package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// Broker is a broker that has lost its disks.
type Broker struct {
	Cluster string
	ID      int32
	// Dirs are the new log directories. Each must be empty or contain an interrupted restore of this broker.
	Dirs []string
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
	isInterrupted := slices.ContainsFunc(b.Dirs, func(dir string) bool {
		return hasFile(dir, markerFile) && !hasFile(dir, metaFile)
	})
	for i, dir := range b.Dirs {
		if slices.Contains(b.Dirs[:i], dir) {
			return fmt.Errorf("duplicate log directory %s", dir)
		}
		if err := checkOwner(dir); err != nil {
			return err
		}
		if err := b.checkContent(dir, isInterrupted); err != nil {
			return err
		}
	}
	return nil
}

// checkOwner returns an error unless dir exists, and this process runs as its owner or as root.
func checkOwner(dir string) error {
	info, err := os.Stat(dir)
	if errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%s does not exist: mount or create it, owned by the broker's user", dir)
	}
	if err != nil {
		return err
	}
	owner, ok := info.Sys().(*syscall.Stat_t)
	if ok && int(owner.Uid) != os.Geteuid() && !isRoot() {
		return fmt.Errorf("%s is owned by uid %d: run the restore as that user or as root", dir, owner.Uid)
	}
	return nil
}

// checkContent returns an error unless dir is empty or belongs to an interrupted restore of this broker. A run can be
// interrupted after it has finished some directories, so a finished directory is accepted if isInterrupted reports
// that another directory is unfinished.
func (b *Broker) checkContent(dir string, isInterrupted bool) error {
	files, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	isFinished := hasFile(dir, metaFile)
	propertiesFile := markerFile
	if isFinished {
		propertiesFile = metaFile
	}
	properties, err := os.ReadFile(filepath.Join(dir, propertiesFile))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	hasMarker := err == nil && !isFinished
	isSameBroker := string(properties) == b.properties()
	if isSameBroker && (hasMarker || isInterrupted) {
		return nil
	}
	if hasMarker {
		otherBroker := strings.Join(strings.Fields(string(properties)), ", ")
		return fmt.Errorf("%s contains an unfinished restore of another broker (%s): finish it or empty the directory",
			dir, otherBroker)
	}
	for _, f := range files {
		if f.Name() != "lost+found" {
			return fmt.Errorf("%s is not empty (found %s): if the logs are intact, start the broker without a restore; "+
				"if they are damaged, move them away first", dir, f.Name())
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
			path := filepath.Join(dir, l.String())
			return exists(path) || exists(path+partialSuffix)
		})
		if target < 0 {
			target = slices.Index(dirBytes, slices.Min(dirBytes))
		}
		l.Dir = b.Dirs[target]
		dirBytes[target] += logBytes[l]
	}
}

// Restore writes the logs, the offset checkpoints and finally meta.properties. After an error, call it again to resume.
func (b *Broker) Restore(ctx context.Context, w *Writer, logs []Log) ([]Result, error) {
	for _, dir := range b.Dirs {
		if err := b.markUnfinished(dir); err != nil {
			return nil, err
		}
	}
	w.resume = true
	results, err := w.Write(ctx, logs)
	if err != nil {
		return results, err
	}
	for _, dir := range b.Dirs {
		if err := finishLogDir(dir, results); err != nil {
			return results, err
		}
	}
	for _, dir := range b.Dirs {
		if err := markFinished(dir); err != nil {
			return results, err
		}
	}
	return results, nil
}

// markUnfinished creates the marker file. If an interrupted run has already finished the directory, markUnfinished turns
// its meta.properties back into the marker.
func (b *Broker) markUnfinished(dir string) error {
	marker := filepath.Join(dir, markerFile)
	err := os.Rename(filepath.Join(dir, metaFile), marker)
	if errors.Is(err, os.ErrNotExist) {
		err = writeFile(marker, b.properties())
	}
	return errors.Join(err, syncDir(dir))
}

// markFinished renames the marker file to meta.properties, which lets the broker use the directory.
func markFinished(dir string) error {
	err := os.Rename(filepath.Join(dir, markerFile), filepath.Join(dir, metaFile))
	return errors.Join(err, syncDir(dir))
}

// finishLogDir writes a log directory's offset checkpoints and sets file ownership.
func finishLogDir(dir string, results []Result) error {
	var logStarts, highWatermarks []string
	for _, r := range results {
		if filepath.Dir(r.Dir) != filepath.Clean(dir) {
			continue
		}
		highWatermark := max(r.highWatermark, r.LogStart)
		logStarts = append(logStarts, fmt.Sprintf("%s %d %d", r.Topic, r.Partition, r.LogStart))
		highWatermarks = append(highWatermarks, fmt.Sprintf("%s %d %d", r.Topic, r.Partition, highWatermark))
	}
	if err := writeCheckpoint(filepath.Join(dir, "log-start-offset-checkpoint"), logStarts); err != nil {
		return err
	}
	if err := writeCheckpoint(filepath.Join(dir, "replication-offset-checkpoint"), highWatermarks); err != nil {
		return err
	}
	if err := syncDir(dir); err != nil {
		return err
	}
	return chownToDirOwner(dir)
}

// writeCheckpoint writes a file in Kafka's checkpoint format: the version 0, the number of entries, and the entries,
// each on its own line.
func writeCheckpoint(path string, entries []string) error {
	var content strings.Builder
	fmt.Fprintf(&content, "0\n%d\n", len(entries))
	for _, entry := range entries {
		fmt.Fprintln(&content, entry)
	}
	return writeFile(path, content.String())
}

// chownToDirOwner transfers all files to the directory's owner when running as root.
func chownToDirOwner(dir string) error {
	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	if !isRoot() {
		return nil
	}
	owner, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return nil
	}
	return filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		return errors.Join(err, os.Lchown(path, int(owner.Uid), int(owner.Gid)))
	})
}

func isRoot() bool { return os.Geteuid() == 0 }

func hasFile(dir, file string) bool { return exists(filepath.Join(dir, file)) }

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
