package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"github.com/walbridge/walbridge/integration/harness/daemon"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// maxExportBytes limits the data exported from each bucket.
const maxExportBytes = 16 << 20

// exportObjects writes the newest objects of the in-memory buckets to dir, along with a daemon configuration that
// serves them, and deletes the brokers' large log directories. The cluster must be closed.
func exportObjects(ctx context.Context, dir string, bed *testbed.Testbed) error {
	if _, err := daemon.New(ctx, daemon.Config{
		Dir: dir, ClusterID: bed.Cluster.ID, BrokerID: bed.Cluster.Brokers[0].ID, Zones: zones,
	}); err != nil {
		return err
	}
	for _, z := range bed.Zones {
		if z.Bucket == nil {
			continue
		}
		size := 0
		for _, key := range slices.Backward(z.Bucket.Keys()) {
			content, _, _ := z.Bucket.Object(key)
			if size += len(content); size > maxExportBytes {
				break
			}
			path := filepath.Join(dir, z.Name, filepath.FromSlash(key))
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, content, 0o644)); err != nil {
				return err
			}
		}
	}
	for _, b := range bed.Cluster.Brokers {
		for _, logs := range b.LogDirs {
			if err := os.RemoveAll(logs); err != nil {
				return err
			}
		}
	}
	return nil
}
