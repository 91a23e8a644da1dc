package kafka

import (
	"context"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/process"
)

var classArchiveMu sync.Mutex

// ClassArchive returns a class data sharing (CDS) archive of the newest Kafka for the default JDK. It halves the CPU
// time of formatting and starting a broker. The first call builds and caches it, which takes about 20 s.
func ClassArchive(ctx context.Context) (path string, err error) {
	classArchiveMu.Lock()
	defer classArchiveMu.Unlock()
	libs, err := artifact.KafkaLibs(Newest)
	if err != nil {
		return "", err
	}
	// The JVM ignores an archive that was built by another JDK or for another class path.
	path = filepath.Join(filepath.Dir(libs), fmt.Sprintf("classes-%08x.jsa", crc32.ChecksumIEEE([]byte(libs))))
	if _, statErr := os.Stat(path); statErr == nil {
		return path, nil
	}
	if err := buildClassArchive(ctx, libs, path); err != nil {
		return "", fmt.Errorf("build %s: %w", path, err)
	}
	return path, nil
}

// buildClassArchive archives the classes that a stock broker loads during startup and shutdown.
func buildClassArchive(ctx context.Context, libs, path string) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	dir, err := os.MkdirTemp(filepath.Dir(path), ".cds")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	list, archive := filepath.Join(dir, "classes.lst"), filepath.Join(dir, "classes.jsa")
	c, err := New(ctx, Config{Dir: dir, Options: []string{"-XX:TieredStopAtLevel=1", "-XX:DumpLoadedClassList=" + list}})
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.Start(ctx); err != nil {
		return err
	}
	if err := c.Brokers[0].Stop(ctx); err != nil {
		return err
	}
	dump := process.Spec{Name: "CDS dump", Path: c.cfg.Java, Log: filepath.Join(dir, "dump.log"), Args: []string{
		"-Xshare:dump", "-Xmx" + c.cfg.Heap, "-XX:SharedClassListFile=" + list, "-XX:SharedArchiveFile=" + archive,
		"-cp", filepath.Join(libs, "*"),
	}}
	if err := process.Run(ctx, dump); err != nil {
		return err
	}
	return os.Rename(archive, path)
}

func (b *Broker) classArchiveOptions() []string {
	if cfg := b.cluster.cfg; cfg.ClassArchive != "" && b.Version == Newest && cfg.Libs == "" {
		return []string{"-XX:SharedArchiveFile=" + cfg.ClassArchive}
	}
	return nil
}
