package gcs_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/backends/gcs"
	"github.com/walbridge/walbridge/backends/gcs/gcstest"
)

// The error with which the service ends the old writer's stream is undocumented, and the SDK reconnects after some errors.
func TestSealStopsAnotherClient(t *testing.T) {
	for _, code := range []codes.Code{codes.Aborted, codes.FailedPrecondition, codes.Unavailable} {
		for _, noHandles := range []bool{false, true} {
			t.Run(fmt.Sprintf("%v/no handles %t", code, noHandles), func(t *testing.T) {
				s := start(t, gcstest.Options{FencedCode: code, NoWriteHandles: noHandles})
				options := gcs.Options{Bucket: "zonal", Prefix: "p"}
				w := backendtest.MustCreate(t, open(t, s, options), "dir/a")
				backendtest.MustAppend(t, w, "old")
				other := open(t, s, options)
				require.NoError(t, other.Seal(deadline(t), "dir"))
				require.Error(t, backendtest.Append(deadline(t), w, "late"))
				backendtest.MustClose(t, w)
				backendtest.WantContent(t, other, "dir/a", "old")
			})
		}
	}
}

func TestSealChecksItsEffect(t *testing.T) {
	b := open(t, start(t, gcstest.Options{IgnoreFinalize: true}), gcs.Options{Bucket: "zonal"})
	backendtest.Put(t, b, "dir/a", "old")
	require.ErrorContains(t, b.Seal(deadline(t), "dir"), "the object is not finalized")
}

func TestSealFaults(t *testing.T) {
	denied := gcstest.Fault{Code: codes.PermissionDenied}
	for name, c := range map[string]struct {
		op     gcstest.Op
		faults []gcstest.Fault
		want   error
	}{
		"response is lost":   {gcstest.Finalize, []gcstest.Fault{{Applied: true, Code: codes.Aborted}}, nil},
		"stream ends early":  {gcstest.Finalize, []gcstest.Fault{{}}, nil},
		"another takeover":   {gcstest.Finalize, []gcstest.Fault{{Code: codes.Aborted}}, nil},
		"finalize is denied": {gcstest.Finalize, []gcstest.Fault{denied, denied, denied}, backends.ErrDenied},
		"listing is denied":  {gcstest.List, []gcstest.Fault{denied}, backends.ErrDenied},
		"check is denied":    {gcstest.Get, []gcstest.Fault{denied}, backends.ErrDenied},
	} {
		t.Run(name, func(t *testing.T) {
			s, b := startAndOpen(t, "zonal")
			backendtest.Put(t, b, "dir/a", "old")
			s.Inject(c.op, c.faults...)
			require.ErrorIs(t, b.Seal(deadline(t), "dir"), c.want)
			if c.want != nil {
				require.NoError(t, b.Seal(deadline(t), "dir"), "the rerun")
			}
			require.Equal(t, 1, s.Count(gcstest.Finalize))
		})
	}
}
