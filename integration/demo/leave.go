package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/walbridge/walbridge/integration/harness/daemon"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// left is how much of a bucket is left for people to look at.
const left = 16 << 20

// leave puts the last of what the testbed's buckets had into directories, with the configuration of a daemon that serves
// them, and deletes the brokers' logs, which are large. The cluster must be closed.
func leave(ctx context.Context, dir string, bed *testbed.Testbed) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("leave something to look at: %w", err)
		}
	}()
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
			if size += len(content); size > left {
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
