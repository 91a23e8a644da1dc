package repair

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/mem"
)

// A fence must survive the replacement of every bucket that had it, one at a time.
func TestMarkersAreCopiedToReplacedBucket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const dir, content = "c/1/epochs", `{"host":"a"}`
		fx := newFixture(t, 1, mem.Options{})
		require.NoError(t, backends.Write(t.Context(), fx.stores[0], dir+"/7-restore", []byte(content)))
		_, err := fx.stores[0].Create(t.Context(), dir+"/interrupted")
		require.NoError(t, err)
		plan := Plan{Markers: []string{dir}, Unreachable: []bool{false, true, false}}
		require.NoError(t, fx.start().repairMarkers(t.Context(), plan))
		got := make([]byte, len(content))
		require.NoError(t, fx.stores[2].ReadAt(t.Context(), dir+"/7-restore", got, 0))
		require.Equal(t, content, string(got))
		require.NoError(t, fx.stores[2].ReadAt(t.Context(), dir+"/interrupted", got[:1], 0))
	})
}
