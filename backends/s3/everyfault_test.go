package s3_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/s3/s3test"
)

// After one fault of any kind, a write or a read of a general purpose bucket has the right bytes, unless the fault is permanent.
func TestEveryFault(t *testing.T) {
	const name, key = "object", "wal/test/object"
	content := bytes.Repeat([]byte("0123456789"), 1000)
	permanent := []s3test.Kind{
		s3test.Denied, s3test.BareForbidden, s3test.Moved, s3test.Redirected, s3test.NotImplemented,
		s3test.ProxyPage, s3test.ProxyEmpty, s3test.ProxyNotFound,
	}
	// The body of a successful GET is the object, so a read cannot tell an error in that body from a server without ranges.
	permanentForReads := []s3test.Kind{
		s3test.Flipped, s3test.WrongRange, s3test.NoRange, s3test.OKWithError, s3test.OKWithSlowDown, s3test.OKTruncated,
	}
	for _, kind := range s3test.Kinds() {
		runVirtual(t, fmt.Sprint("write/kind_", kind), func(t *testing.T) {
			server := startExpress(t, s3test.Options{Bucket: "regional"})
			b := open(t, options(server))
			server.Inject(s3test.Fault{Op: s3test.PutObject, Kind: kind, Times: 1})
			err := backends.Write(within(t, opTimeout), b, name, content)
			require.Equal(t, slices.Contains(permanent, kind), err != nil, "error: %v", err)
			stored, _, _ := server.Object(key)
			require.True(t, err != nil || bytes.Equal(content, stored), "the write succeeded without the right bytes")
		})
		runVirtual(t, fmt.Sprint("read/kind_", kind), func(t *testing.T) {
			server := startExpress(t, s3test.Options{Bucket: "regional"})
			b := open(t, options(server))
			mustPut(t, b, name, content)
			server.Inject(s3test.Fault{Op: s3test.GetObject, Kind: kind, Times: 1})
			read := make([]byte, len(content))
			err := b.ReadAt(within(t, opTimeout), name, read, 0)
			require.Equal(t, slices.Contains(permanent, kind) || slices.Contains(permanentForReads, kind), err != nil, "error: %v", err)
			require.True(t, err != nil || bytes.Equal(content, read), "the read succeeded without the right bytes")
		})
	}
}
