package repair

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/mem"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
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

// intactPins is the content of a pins object.
var intactPins = catalog.MarshalChecksummed(&framev1.PinSet{ReportedAtMs: 1})

// A host fails while its daemon writes the pins. Repair must not make the remains look like corrupt pins, which would stop a restore.
func TestInterruptedPinsAreNotCopied(t *testing.T) {
	const dir = cluster + "/pins"
	for length := range len(intactPins) {
		synctest.Test(t, func(t *testing.T) {
			fx := newFixture(t, 1, mem.Options{})
			w, err := fx.stores[0].Create(t.Context(), dir+"/1-7")
			require.NoError(t, err)
			if part := intactPins[:length]; length > 0 {
				require.NoError(t, w.Append(t.Context(), part, backends.Checksum(part)))
			}
			repairer := fx.start()

			require.NoError(t, repairer.repairMarkers(t.Context(), Plan{Markers: []string{dir}, Unreachable: make([]bool, 3)}))

			pins, err := catalog.ReadPins(t.Context(), repairer.all, cluster)
			require.NoError(t, err)
			require.False(t, pins.IsOutdated(1), "after %d bytes", length)
		})
	}
}

// A repair pass of the same daemon has begun to write a fence marker, and may never finish. A rebuild must not count on that write.
func TestUnfinishedCopyOfAMarkerIsNoSuccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const dir = cluster + "/1/epochs"
		fx := newFixture(t, 1, mem.Options{Appends: 1, CreateOnAppend: true}) // As S3.
		require.NoError(t, backends.Write(t.Context(), fx.stores[1], dir+"/7-restore", []byte("{}")))
		repairer := fx.start()
		plan := Plan{Markers: []string{dir}, Unreachable: make([]bool, 3)}
		unfinished, err := repairer.buckets[0].Create(t.Context(), dir+"/7-restore")
		require.NoError(t, err)
		require.Error(t, repairer.repairMarkers(t.Context(), plan))

		require.NoError(t, unfinished.Close(t.Context()))
		synctest.Wait()
		require.NoError(t, repairer.repairMarkers(t.Context(), plan))
		require.Contains(t, fx.read(0), dir+"/7-restore")
	})
}

// A rebuild marks a bucket as complete once repairMarkers succeeds.
func TestEachRequestOfAReplacementOfPinsFails(t *testing.T) {
	const dir = cluster + "/pins"
	requests := catalogtest.FailEachRequest(t, func(t *testing.T, failure *catalogtest.Failure) {
		fx := newFixture(t, 1, mem.Options{})
		for zone, content := range [][]byte{intactPins[:2], intactPins, intactPins} {
			require.NoError(t, backends.Write(t.Context(), fx.stores[zone], dir+"/1-7", content))
		}
		repairer := fx.startWith(failure)

		failure.Begin()
		err := repairer.repairMarkers(t.Context(), Plan{Markers: []string{dir}, Unreachable: make([]bool, 3)})
		failure.End()

		if err == nil {
			require.Equal(t, intactPins, fx.read(0)[dir+"/1-7"])
		}
	})
	require.Greater(t, requests, 5)
}
