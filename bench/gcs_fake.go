package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// gcsBucket is the fake's zonal bucket.
const gcsBucket = "bench"

// gcsFake runs the fake GCS server in a separate process, to exclude its work from the measurements.
type gcsFake struct {
	address string
	process *child
	dir     string
}

// startGCSFake builds and starts the server with the latencies reported in the article. It discards all data.
func startGCSFake(ctx context.Context) (*gcsFake, error) {
	dir, err := os.MkdirTemp("", "walbridge-bench-")
	if err != nil {
		return nil, err
	}
	f := &gcsFake{dir: dir}
	if err := f.start(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("fake GCS server: %w", err), os.RemoveAll(dir))
	}
	return f, nil
}

func (f *gcsFake) start(ctx context.Context) error {
	path := filepath.Join(f.dir, "gcsfake")
	build := exec.CommandContext(ctx, "go", "build", "-o", path, "./backends/gcs/gcstest/gcsfake")
	out, err := build.CombinedOutput()
	if err != nil {
		return fmt.Errorf("build: %w\n%s", err, out)
	}
	f.process, err = startChild(ctx, path, "-zonal", gcsBucket, "-until-eof", "-discard",
		"-create", "40ms", "-finalize", "40ms", "-append", "1ms", "-close", "5ms")
	if err != nil {
		return err
	}
	f.address = f.process.ready
	return nil
}

func (f *gcsFake) stop() error {
	return errors.Join(f.process.stop(), os.RemoveAll(f.dir))
}
