package segment

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	// maxDirs limits the cached log directories.
	maxDirs = 64
	// verifyTTL is how long a log directory is trusted before its meta.properties is read again.
	verifyTTL = 10 * time.Second
)

// Logs restricts file access to the broker's log directories, identified by the cluster and node ID in meta.properties.
// This prevents a client from making the daemon read arbitrary files. It is safe for concurrent use.
type Logs struct {
	cluster string
	broker  int32
	files   openFiles

	mu    sync.Mutex
	known map[string]logDir // by path
}

// logDir is a directory that belonged to the broker when it was last checked.
type logDir struct {
	identity os.FileInfo
	until    time.Time
}

// NewLogs returns the Logs of a broker.
func NewLogs(cluster string, broker int32) *Logs {
	return &Logs{cluster: cluster, broker: broker, known: map[string]logDir{}}
}

// openDir opens a log directory of the broker.
func (l *Logs) openDir(path string) (*os.Root, error) {
	dir, err := os.OpenRoot(path)
	if err != nil {
		return nil, err
	}
	if err := l.verify(path, dir); err != nil {
		_ = dir.Close()
		return nil, fmt.Errorf("%s is not a log directory of broker %d of cluster %s: %w", path, l.broker, l.cluster, err)
	}
	return dir, nil
}

// verify checks the directory's meta.properties, unless it did so recently. Another directory may be at its path now.
func (l *Logs) verify(path string, dir *os.Root) error {
	identity, err := dir.Stat(".")
	if err != nil {
		return err
	}
	l.mu.Lock()
	known, ok := l.known[path]
	l.mu.Unlock()
	if ok && time.Now().Before(known.until) && os.SameFile(known.identity, identity) {
		return nil
	}
	cluster, broker, err := readOwner(dir)
	if err != nil {
		return err
	}
	if cluster != l.cluster || broker != strconv.Itoa(int(l.broker)) {
		return fmt.Errorf("its meta.properties names broker %.100q of cluster %.100q", broker, cluster)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.known) >= maxDirs {
		clear(l.known)
	}
	l.known[path] = logDir{identity: identity, until: time.Now().Add(verifyTTL)}
	return nil
}

// readOwner returns the cluster and broker in the directory's meta.properties.
func readOwner(dir *os.Root) (cluster, broker string, err error) {
	f, err := dir.OpenFile("meta.properties", os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return "", "", err
	}
	defer func() { _ = f.Close() }()
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return "", "", errors.Join(errors.New("its meta.properties is not a regular file"), err)
	}
	return parseOwner(f)
}

// ReadMetaProperties returns the cluster id and node id in a broker's meta.properties file.
func ReadMetaProperties(path string) (cluster string, broker int32, err error) {
	f, err := os.Open(path)
	if err != nil {
		return "", 0, err
	}
	defer func() { _ = f.Close() }()
	cluster, node, err := parseOwner(f)
	if err != nil {
		return "", 0, err
	}
	id, err := strconv.ParseUint(node, 10, 31)
	if err != nil {
		return "", 0, fmt.Errorf("%s has no valid node.id", path)
	}
	return cluster, int32(id), nil
}

func parseOwner(f io.Reader) (cluster, broker string, err error) {
	const maxBytes = 64 << 10
	lines := bufio.NewScanner(io.LimitReader(f, maxBytes))
	for lines.Scan() {
		switch key, value, _ := strings.Cut(lines.Text(), "="); strings.TrimSpace(key) {
		case "cluster.id":
			cluster = strings.TrimSpace(value)
		case "node.id", "broker.id": // The latter in clusters that used ZooKeeper once.
			broker = strings.TrimSpace(value)
		}
	}
	return cluster, broker, lines.Err()
}
