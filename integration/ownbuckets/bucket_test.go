//go:build integration && release

package ownbuckets_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"strings"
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

// storageClass returns the kind of the bucket, given the capabilities of its client.
func (b bucket) storageClass(caps backends.Caps) string {
	switch {
	case b.url.Scheme == "s3" && strings.HasSuffix(b.url.Host, "--x-s3"):
		return "S3 Express One Zone"
	case b.url.Scheme == "s3" && b.url.Query().Has("endpoint"):
		return "S3-compatible"
	case b.url.Scheme == "s3":
		return "S3 Standard"
	case b.url.Scheme == "gs" && caps.Seals:
		return "GCS Rapid"
	case b.url.Scheme == "gs":
		return "GCS regional"
	}
	return b.url.Scheme
}

// deleteAll deletes as many of the directories as it can.
func deleteAll(buckets []bucket) error {
	var errs []error
	for _, b := range buckets {
		errs = append(errs, b.delete())
	}
	return errors.Join(errs...)
}

// delete deletes the directory.
func (b bucket) delete() error {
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
	// A request of a killed daemon can still complete, and so add an object after the first listing.
	if empty(ctx, client) == nil {
		return nil
	}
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
