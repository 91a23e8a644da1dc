package segmenttest

import (
	"fmt"
	"os"
	"path/filepath"
)

// LogDir makes dir a log directory of a broker, as Kafka formats it.
func LogDir(dir, cluster string, broker int32) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	text := fmt.Sprintf("#\n#Thu Dec 17 08:30:00 UTC 2026\ncluster.id=%s\ndirectory.id=zQ3UoP2cTNeIYzJ9GTXpVQ\nnode.id=%d\nversion=1\n",
		cluster, broker)
	return os.WriteFile(filepath.Join(dir, "meta.properties"), []byte(text), 0o644)
}

// Segment writes a partition's first log segment and returns its path.
func Segment(logDir, topic string, partition int32, content []byte) (string, error) {
	dir := filepath.Join(logDir, fmt.Sprintf("%s-%d", topic, partition))
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	path := filepath.Join(dir, "00000000000000000000.log")
	return path, os.WriteFile(path, content, 0o644)
}
