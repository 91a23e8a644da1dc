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
	unfinished := slices.ContainsFunc(b.Dirs, func(dir string) bool {
		return hasFile(dir, markerFile) && !hasFile(dir, metaFile)
	})
	for i, dir := range b.Dirs {
		if slices.Contains(b.Dirs[:i], dir) {
			return fmt.Errorf("duplicate log directory %s", dir)
		}
		if err := b.checkDir(dir, unfinished); err != nil {
			return err
		}
	}
	return nil
}

// checkDir accepts a finished directory only if another is unfinished, which means the previous run was interrupted.
func (b *Broker) checkDir(dir string, unfinished bool) error {
	info, err := os.Stat(dir)
	if errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%s does not exist: mount or create it, owned by the broker's user", dir)
	}
	if err != nil {
		return err
	}
	if owner, ok := info.Sys().(*syscall.Stat_t); ok && int(owner.Uid) != os.Geteuid() && os.Geteuid() != 0 {
		return fmt.Errorf("%s is owned by uid %d: run the restore as that user or as root", dir, owner.Uid)
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	file := markerFile
	if hasFile(dir, metaFile) {
		file = metaFile
	}
	content, err := os.ReadFile(filepath.Join(dir, file))
	switch ours := string(content) == b.properties(); {
	case err != nil && !errors.Is(err, os.ErrNotExist):
		return err
	case ours && (file == markerFile || unfinished):
		return nil
	case err == nil && file == markerFile:
		return fmt.Errorf("%s contains an unfinished restore of another broker (%s): finish it or empty the directory",
			dir, strings.Join(strings.Fields(string(content)), ", "))
	}
	for _, f := range files {
		if f.Name() != "lost+found" {
			return fmt.Errorf("%s is not empty (found %s): if the logs are intact, start the broker without a restore; "+
				"if they are damaged, move them away first", dir, f.Name())
		}
	}
	return nil
}

// LastLedLogs returns the logs whose latest leader was this broker.
func (b *Broker) LastLedLogs(logs []Log) []Log {
	newest := map[string]Log{} // If a topic was recreated, only the newest can still exist.
	for _, l := range logs {
		if other, ok := newest[l.String()]; !ok || l.StoredAt().After(other.StoredAt()) {
			newest[l.String()] = l
		}
	}
	var lost []Log
	for _, l := range newest {
		if l.NewestObject().Broker == b.ID {
			lost = append(lost, l)
		}
	}
	slices.SortFunc(lost, func(x, y Log) int { return x.Compare(y.Partition) })
	return lost
}

// AssignDirs sets each log's Dir, balancing bytes across directories. Partially restored logs keep their directory.
func (b *Broker) AssignDirs(logs []Log) {
	bytes := map[*Log]int64{}
	for i := range logs {
		bytes[&logs[i]] = logs[i].Plan().Bytes
	}
	filled := make([]int64, len(b.Dirs))
	for _, l := range slices.SortedFunc(maps.Keys(bytes), func(x, y *Log) int {
		return cmp.Or(cmp.Compare(bytes[y], bytes[x]), strings.Compare(x.String(), y.String()))
	}) {
		to := slices.IndexFunc(b.Dirs, func(dir string) bool {
			path := filepath.Join(dir, l.String())
			return exists(path) || exists(path+partialSuffix)
		})
		if to < 0 {
			to = slices.Index(filled, slices.Min(filled))
		}
		l.Dir = b.Dirs[to]
		filled[to] += bytes[l]
	}
}

// Restore writes the logs, the offset checkpoints and finally meta.properties. After an error, call it again to resume.
func (b *Broker) Restore(ctx context.Context, w *Writer, logs []Log) ([]Result, error) {
	for _, dir := range b.Dirs {
		err := os.Rename(filepath.Join(dir, metaFile), filepath.Join(dir, markerFile)) // Undo a previous run's commit.
		if errors.Is(err, os.ErrNotExist) {
			err = writeFile(filepath.Join(dir, markerFile), b.properties())
		}
		if err := errors.Join(err, syncDir(dir)); err != nil {
			return nil, err
		}
	}
	w.resume = true
	written, err := w.Write(ctx, logs)
	for _, dir := range b.Dirs {
		if err == nil {
			err = finishLogDir(dir, written)
		}
	}
	for _, dir := range b.Dirs {
		if err == nil {
			err = errors.Join(os.Rename(filepath.Join(dir, markerFile), filepath.Join(dir, metaFile)), syncDir(dir))
		}
	}
	return written, err
}

// finishLogDir writes a log directory's offset checkpoints and sets file ownership.
func finishLogDir(dir string, written []Result) error {
	var starts, highWatermarks strings.Builder
	count := 0
	for _, l := range written {
		if filepath.Dir(l.Dir) == filepath.Clean(dir) {
			count++
			fmt.Fprintf(&starts, "%s %d %d\n", l.Topic, l.Partition, l.LogStart)
			fmt.Fprintf(&highWatermarks, "%s %d %d\n", l.Topic, l.Partition, max(l.highWatermark, l.LogStart))
		}
	}
	for file, offsets := range map[string]string{
		"log-start-offset-checkpoint":   starts.String(),
		"replication-offset-checkpoint": highWatermarks.String(),
	} {
		if err := writeFile(filepath.Join(dir, file), fmt.Sprintf("0\n%d\n%s", count, offsets)); err != nil {
			return err
		}
	}
	if err := syncDir(dir); err != nil {
		return err
	}
	return chownToDirOwner(dir)
}

// chownToDirOwner transfers all files to the directory's owner when running as root.
func chownToDirOwner(dir string) error {
	info, err := os.Stat(dir)
	if err != nil || os.Geteuid() != 0 {
		return err
	}
	owner, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return nil
	}
	return filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		return errors.Join(err, os.Lchown(path, int(owner.Uid), int(owner.Gid)))
	})
}

func hasFile(dir, file string) bool { return exists(filepath.Join(dir, file)) }

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
