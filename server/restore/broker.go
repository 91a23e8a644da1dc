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
	// Dirs are its new log directories. They must be empty, or have what an interrupted restore of this broker left.
	Dirs []string
}

// A log directory has a marker while it is being restored, which becomes its meta.properties in the end. So the broker does not
// start on half of its logs.
const (
	marker = "walbridge-restore"
	meta   = "meta.properties"
)

// properties has no directory.id, so the broker takes a new one. With the old one, the controller might take the empty logs of
// replicated partitions for those that were lost, and have healthy replicas truncate.
func (b *Broker) properties() string {
	return fmt.Sprintf("version=1\ncluster.id=%s\nnode.id=%d\n", b.Cluster, b.ID)
}

// Check reports why the directories cannot be used.
func (b *Broker) Check() error {
	unfinished := slices.ContainsFunc(b.Dirs, func(dir string) bool { return has(dir, marker) && !has(dir, meta) })
	for i, dir := range b.Dirs {
		if slices.Contains(b.Dirs[:i], dir) {
			return fmt.Errorf("duplicate log directory %s", dir)
		}
		if err := b.check(dir, unfinished); err != nil {
			return err
		}
	}
	return nil
}

// check accepts a directory that is finished only if another one is not: the last run ended between them.
func (b *Broker) check(dir string, unfinished bool) error {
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
	file := marker
	if has(dir, meta) {
		file = meta
	}
	was, err := os.ReadFile(filepath.Join(dir, file))
	switch ours := string(was) == b.properties(); {
	case err != nil && !errors.Is(err, os.ErrNotExist):
		return err
	case ours && (file == marker || unfinished):
		return nil
	case err == nil && file == marker:
		return fmt.Errorf("%s contains an unfinished restore of another broker (%s): finish it or empty the directory", dir,
			strings.Join(strings.Fields(string(was)), ", "))
	}
	for _, f := range files {
		if f.Name() != "lost+found" {
			return fmt.Errorf("%s is not empty (found %s): if the logs are intact, start the broker without a restore; "+
				"if they are damaged, move them away first", dir, f.Name())
		}
	}
	return nil
}

// LastLedLogs returns the logs that the broker led last.
func (b *Broker) LastLedLogs(logs []Log) []Log {
	newest := map[string]Log{} // Of topics with the same name, one exists at most.
	for _, l := range logs {
		if other, there := newest[l.String()]; !there || l.StoredAt().After(other.StoredAt()) {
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

// AssignDirs says in which directory each log goes: all get about as many bytes. What an interrupted restore has begun stays.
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
			return exists(path) || exists(path+partial)
		})
		if to < 0 {
			to = slices.Index(filled, slices.Min(filled))
		}
		l.Dir = b.Dirs[to]
		filled[to] += bytes[l]
	}
}

// Restore writes the logs, and then what makes the directories the broker's. After an error the same call goes on.
func (b *Broker) Restore(ctx context.Context, w *Writer, logs []Log) ([]Result, error) {
	for _, dir := range b.Dirs {
		err := os.Rename(filepath.Join(dir, meta), filepath.Join(dir, marker)) // The last run may have finished this one.
		if errors.Is(err, os.ErrNotExist) {
			err = writeFile(filepath.Join(dir, marker), b.properties())
		}
		if err := errors.Join(err, syncDir(dir)); err != nil {
			return nil, err
		}
	}
	w.resume = true
	written, err := w.Write(ctx, logs)
	for _, dir := range b.Dirs {
		if err == nil {
			err = finish(dir, written)
		}
	}
	for _, dir := range b.Dirs {
		if err == nil {
			err = errors.Join(os.Rename(filepath.Join(dir, marker), filepath.Join(dir, meta)), syncDir(dir))
		}
	}
	return written, err
}

// finish adds what a log directory has beside its partitions and meta.properties.
func finish(dir string, written []Result) error {
	var starts, highWatermarks strings.Builder
	there := 0
	for _, l := range written {
		if filepath.Dir(l.Dir) == filepath.Clean(dir) {
			there++
			fmt.Fprintf(&starts, "%s %d %d\n", l.Topic, l.Partition, l.LogStart)
			fmt.Fprintf(&highWatermarks, "%s %d %d\n", l.Topic, l.Partition, max(l.highWatermark, l.LogStart))
		}
	}
	for file, offsets := range map[string]string{
		"log-start-offset-checkpoint":   starts.String(),
		"replication-offset-checkpoint": highWatermarks.String(),
	} {
		if err := writeFile(filepath.Join(dir, file), fmt.Sprintf("0\n%d\n%s", there, offsets)); err != nil {
			return err
		}
	}
	if err := syncDir(dir); err != nil {
		return err
	}
	return handOver(dir)
}

// handOver gives what root has written to the owner of the directory.
func handOver(dir string) error {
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

func has(dir, file string) bool { return exists(filepath.Join(dir, file)) }

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
