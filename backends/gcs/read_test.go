package gcs_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/backends/gcs"
	"github.com/walbridge/walbridge/backends/gcs/gcstest"
)

func TestReadHandleIsReused(t *testing.T) {
	s, b := startAndOpen(t, "zonal")
	w := backendtest.MustCreate(t, b, "a")
	defer backendtest.MustClose(t, w)
	content := ""
	for _, p := range []string{"first", "second", random(2<<20 + 1000)} {
		backendtest.MustAppend(t, w, p)
		content += p
		backendtest.WantPrefix(t, b, "a", content)
	}
	require.Equal(t, 1, s.Count(gcstest.Open), "opens while the object grows")

	s.Inject(gcstest.Read, gcstest.Fault{Code: codes.ResourceExhausted})
	require.ErrorIs(t, b.ReadAt(deadline(t), "a", make([]byte, 1), 0), backends.ErrThrottled)

	s.ExpireReadHandles()
	backendtest.WantPrefix(t, b, "a", content)
	backendtest.WantPrefix(t, b, "a", content)
	require.Equal(t, 2, s.Count(gcstest.Open), "opens after the handle has expired")
	backendtest.WantContent(t, b, "a", content)
}

func TestReadAfterDelete(t *testing.T) {
	for name, c := range map[string]struct {
		readDeleted, isOtherClient bool
		size                       int
	}{
		"by another client":                         {false, true, 1},
		"handle stays valid, by the same client":    {true, false, 1},
		"handle stays valid, empty existence check": {true, true, 0},
	} {
		t.Run(name, func(t *testing.T) {
			s := start(t, gcstest.Options{ReadDeleted: c.readDeleted})
			reader := open(t, s, gcs.Options{Bucket: "zonal"})
			backendtest.Put(t, reader, "a", "content")
			backendtest.WantPrefix(t, reader, "a", "content")

			deleter := reader
			if c.isOtherClient {
				deleter = open(t, s, gcs.Options{Bucket: "zonal"})
			}
			_, err := deleter.Delete(deadline(t), []string{"a"})
			require.NoError(t, err)
			require.ErrorIs(t, reader.ReadAt(deadline(t), "a", make([]byte, c.size), 1), backends.ErrNotFound)
		})
	}
}
