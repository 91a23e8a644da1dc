package registry

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/backends/file"
)

func TestOpenLazyRecovers(t *testing.T) {
	backendtest.Run(t, func(t *testing.T) backends.Bucket {
		dir := filepath.Join(t.TempDir(), "zone")
		l := OpenLazy("file://"+dir, time.Minute, slog.New(slog.DiscardHandler))
		if _, err := l.Create(t.Context(), "a"); err == nil {
			t.Error("Create succeeded in a missing directory")
		}
		require.NoError(t, os.Mkdir(dir, 0o700))
		return l
	})
}

func capsOf(t *testing.T, bucketURL string) backends.Caps {
	t.Helper()
	l, err := Parse(bucketURL)
	require.NoError(t, err)
	return l.Caps
}

func TestCapsBeforeOpen(t *testing.T) {
	for bucketURL, appends := range map[string]bool{
		"file:///srv/a": true, "gs://bucket/prefix?mode=zonal": true,
		"gs://bucket": false, "gs://bucket?mode=regional": false,
		"s3://bucket--use1-az4--x-s3?region=us-east-1": false, "azblob://account/container": true,
	} {
		if got := capsOf(t, bucketURL); got.Appends > 1 != appends || got.MaxAppend < 1 {
			t.Errorf("%s: %+v, appends %v", bucketURL, got, appends)
		}
	}
	b, err := file.Open(t.Context(), t.TempDir())
	require.NoError(t, err)
	defer b.Close()
	if got := capsOf(t, "file:///srv/a"); got != b.Caps() {
		t.Errorf("file bucket: got %+v before Open, want %+v", got, b.Caps())
	}
}

func TestMutedHandler(t *testing.T) {
	var out bytes.Buffer
	var muted atomic.Bool
	logger := slog.New(mutedHandler{slog.NewTextHandler(&out, nil), &muted}).With("zone", "a")
	logger.Info("first")
	muted.Store(true)
	logger.WithGroup("g").Warn("again")
	muted.Store(false)
	logger.Warn("later")
	if got := out.String(); strings.Count(got, "zone=a") != 2 || strings.Contains(got, "again") {
		t.Errorf("logged %q", got)
	}
}
