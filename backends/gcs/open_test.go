package gcs_test

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/backends/gcs"
	"github.com/walbridge/walbridge/backends/gcs/gcstest"
)

// Open detects and logs the bucket's kind, and rejects a mode that does not match.
func TestOpen(t *testing.T) {
	s := start(t, gcstest.Options{})
	for _, c := range []struct {
		bucket  string
		mode    gcs.Mode
		appends bool
		wantErr string
	}{
		{"zonal", "", true, ""},
		{"zonal", gcs.Zonal, true, ""},
		{"zonal", gcs.Regional, false, "class RAPID"},
		{"regional", "", false, ""},
		{"regional", gcs.Regional, false, ""},
		{"regional", gcs.Zonal, false, "location type region"},
		{"regional", "dual", false, `mode "dual"`},
		{"missing", "", false, "bucket does not exist"},
		{"", "", false, "no bucket name"},
	} {
		var log bytes.Buffer
		b, err := gcs.Open(deadline(t), gcs.Options{
			Bucket: c.bucket, Mode: c.mode, Logger: slog.New(slog.NewTextHandler(&log, nil)), ClientOptions: s.ClientOptions(),
		})
		if c.wantErr != "" {
			require.ErrorContains(t, err, c.wantErr)
			continue
		}
		require.NoError(t, err)
		require.Equal(t, c.appends, b.Caps().Appends > 1, "%+v", c)
		require.Equal(t, 1, strings.Count(log.String(), "identity="), log.String())
		require.NoError(t, b.Close())
	}
}

func TestOpenDenied(t *testing.T) {
	s := start(t, gcstest.Options{})
	s.Inject(gcstest.Get, denied)
	_, err := gcs.Open(deadline(t), gcs.Options{Bucket: "zonal", ClientOptions: s.ClientOptions()})
	require.ErrorIs(t, err, backends.ErrDenied, "Open without permission")
}

func TestParseURL(t *testing.T) {
	for url, want := range map[string]gcs.Options{
		"gs://b":                     {Bucket: "b"},
		"gs://b/":                    {Bucket: "b"},
		"gs://b.example-1/wal/prod/": {Bucket: "b.example-1", Prefix: "wal/prod"},
		"gs://b/p?mode=zonal":        {Bucket: "b", Prefix: "p", Mode: gcs.Zonal},
		"gs://b?mode=regional":       {Bucket: "b", Mode: gcs.Regional},
		"gs:///p":                    {},
		"s3://b/p":                   {},
		"gs://user@b/p":              {},
		"gs://b:80/p":                {},
		"gs://b/../p":                {},
		"gs://b/p?mode=fast":         {},
		"gs://b/p?region=us":         {},
		"gs://b/" + strings.Repeat("p", 1000) + "": {},
	} {
		got, err := gcs.ParseURL(url)
		require.Equal(t, want.Bucket != "", err == nil, "%s: %v", url, err)
		require.Equal(t, want, got)
	}
}

// Finalized, unfinalized and empty objects can be deleted, even if the service refuses to delete unfinalized ones.
func TestDeleteUnfinalized(t *testing.T) {
	for _, refuses := range []bool{false, true} {
		s := start(t, gcstest.Options{KeepUnfinalized: refuses})
		b := open(t, s, gcs.Options{Bucket: "zonal"})
		backendtest.MustClose(t, backendtest.MustCreate(t, b, "empty"))
		full := backendtest.MustCreate(t, b, "full")
		backendtest.MustAppend(t, full, "x") // It stays open.
		deleted, err := b.Delete(deadline(t), []string{"empty", "full", "missing"})
		require.NoError(t, err)
		require.Len(t, deleted, 3)
		if refuses {
			require.Equal(t, 2, s.Count(gcstest.Finalize))
		}
		_ = full.Close(deadline(t)) // This may fail because the object is gone.
	}
}

// Operations in a lost zone fail long before their deadline, so that they do not delay the other zones' responses.
func TestLostZone(t *testing.T) {
	s, b := startAndOpen(t, "zonal")
	w := backendtest.MustCreate(t, b, "a")
	s.Lose("zonal")
	for op, call := range operations(b, w) {
		err := call(deadline(t))
		backendtest.WantError(t, err, errAny, "operation %d", op)
		require.NotErrorIs(t, err, context.DeadlineExceeded)
	}
	backendtest.MustClose(t, w)
}

// A Delete that is throttled halfway confirms the objects deleted so far.
func TestDeleteThrottled(t *testing.T) {
	s, b := startAndOpen(t, "regional")
	names := make([]string, 100)
	for i := range names {
		names[i] = strings.Repeat("a", i+1)
		backendtest.Put(t, b, names[i], "x")
	}
	s.Inject(gcstest.Delete, gcstest.Fault{Applied: true}, gcstest.Fault{Code: codes.ResourceExhausted})
	for len(names) > 0 {
		deleted, err := b.Delete(deadline(t), names)
		if err == nil {
			require.Len(t, deleted, len(names))
		} else {
			require.ErrorIs(t, err, backends.ErrThrottled)
			require.NotEmpty(t, deleted)
		}
		for _, name := range deleted {
			require.ErrorIs(t, b.ReadAt(deadline(t), name, nil, 0), backends.ErrNotFound)
		}
		names = slices.DeleteFunc(names, func(name string) bool { return slices.Contains(deleted, name) })
	}
}
