//go:build integration && release

package ownbuckets_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/backends/file"
	"github.com/walbridge/walbridge/backends/registry"
	"github.com/walbridge/walbridge/server/config"
)

// bucket is a directory in one of the user's buckets.
type bucket struct {
	// label identifies the bucket in the report, without its name.
	label string
	url   *url.URL
}

// bucketsOf returns a new directory in each bucket of a configuration.
func bucketsOf(t *testing.T, c *config.Config, dir string) (buckets []bucket) {
	for i, zone := range c.Buckets() {
		root, err := url.Parse(zone.URL)
		require.NoError(t, backends.RedactError(err, zone.URL))
		label := fmt.Sprintf("zone %d (%s)", i+1, root.Scheme)
		if zone.Name == config.ArchiveName {
			label = fmt.Sprintf("archive (%s)", root.Scheme)
		}
		buckets = append(buckets, bucket{label, root}.subdirectory(t, dir))
	}
	return buckets
}

func (b bucket) subdirectory(t *testing.T, name string) bucket {
	dir := b.url.JoinPath(name)
	if dir.Scheme == "file" {
		require.DirExists(t, b.url.Path)
		require.NoError(t, file.Init(dir.Path))
	}
	return bucket{b.label, dir}
}

func (b bucket) open(ctx context.Context) (backends.Bucket, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return registry.Open(ctx, b.url.String(), slog.New(slog.DiscardHandler))
}

// checkAccess uses each permission that a daemon needs.
func (b bucket) checkAccess(ctx context.Context) error {
	const name = "access"
	client, err := b.open(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := backends.Write(ctx, client, name, []byte("x")); err != nil {
		return err
	}
	if err := client.ReadAt(ctx, name, make([]byte, 1), 0); err != nil {
		return err
	}
	return empty(ctx, client)
}

// testConformance runs the backends' conformance suite.
func (b bucket) testConformance(t *testing.T) {
	checks := 0
	backendtest.Run(t, func(t *testing.T) backends.Bucket {
		checks++
		client, err := b.subdirectory(t, fmt.Sprint("check-", checks)).open(t.Context()) // Each check needs an empty bucket.
		require.NoError(t, err)
		return client
	})
}

// deleteAll deletes the directory. It has its own context, because the test's is done by then.
func (b bucket) deleteAll() error {
	if b.url.Scheme == "file" {
		return os.RemoveAll(b.url.Path)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	client, err := b.open(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	return empty(ctx, client)
}

// empty deletes all objects, and checks that none remains.
func empty(ctx context.Context, client backends.Bucket) error {
	names, err := backendtest.Names(ctx, client, "")
	if err != nil {
		return err
	}
	if _, err := client.Delete(ctx, names); err != nil {
		return err
	}
	names, err = backendtest.Names(ctx, client, "")
	if len(names) > 0 {
		return fmt.Errorf("%d deleted objects are still listed", len(names))
	}
	return err
}
