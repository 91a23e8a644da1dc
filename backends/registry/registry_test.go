package registry

import (
	"bytes"
	"log/slog"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/backends/file"
	"github.com/walbridge/walbridge/backends/file/filetest"
)

func TestOpenLazyRecovers(t *testing.T) {
	backendtest.Run(t, func(t *testing.T) backends.Bucket {
		dir := filepath.Join(t.TempDir(), "zone")
		l := OpenLazy("file://"+dir, time.Minute, slog.New(slog.DiscardHandler))
		_, err := l.Create(t.Context(), "a")
		require.Error(t, err, "Create in a missing directory")
		require.NoError(t, file.Init(dir))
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
		caps := capsOf(t, bucketURL)
		require.Equal(t, appends, caps.Appends > 1, bucketURL)
		require.Positive(t, caps.MaxAppend, bucketURL)
		// A restore seals only the buckets that state that they can or might.
		isZonalOrUnknown := strings.HasSuffix(bucketURL, "mode=zonal") || bucketURL == "gs://bucket"
		require.Equal(t, isZonalOrUnknown, caps.Seals || caps.Provisional, bucketURL)
	}
	b, err := file.Open(t.Context(), filetest.Dir(t))
	require.NoError(t, err)
	defer b.Close()
	require.Equal(t, b.Caps(), capsOf(t, "file:///srv/a"))
}

func TestMutedHandler(t *testing.T) {
	var out bytes.Buffer
	var muted atomic.Bool
	logger := slog.New(mutedHandler{slog.NewTextHandler(&out, nil), muted.Load}).With("zone", "a")
	logger.Info("first")
	muted.Store(true)
	logger.WithGroup("g").Warn("again")
	muted.Store(false)
	logger.Warn("later")
	require.Equal(t, 2, strings.Count(out.String(), "zone=a"), out.String())
	require.NotContains(t, out.String(), "again")
}
