package file

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
)

var sizes = []int{4 << 10, 300 << 10, 1 << 20, 4 << 20}

// BenchmarkCreate creates all objects in one time window's directory, as the daemon's pool of writers does.
func BenchmarkCreate(b *testing.B) {
	bucket, ctx := open(b, b.TempDir()), b.Context()
	for i := 0; b.Loop(); i++ {
		w, err := bucket.Create(ctx, fmt.Sprintf("cluster/1/0000000001/20260102T0304/%026d", i))
		require.NoError(b, err)
		w.Close(ctx)
	}
}

// BenchmarkAppend appends to one object, as package combine does until it rolls the object.
func BenchmarkAppend(b *testing.B) {
	for _, size := range sizes {
		b.Run(fmt.Sprintf("%dKiB", size>>10), func(b *testing.B) {
			bucket, ctx, p := open(b, b.TempDir()), b.Context(), make([]byte, size)
			crc := backends.Checksum(p)
			b.SetBytes(int64(size))
			const perObject = 64
			var w backends.Writer
			for i := 0; b.Loop(); i++ {
				if i%perObject == 0 {
					b.StopTimer()
					if w != nil {
						w.Close(ctx)
						_, _ = bucket.Delete(ctx, []string{fmt.Sprintf("a/%d", i/perObject-1)})
					}
					w = backendtest.MustCreate(b, bucket, fmt.Sprintf("a/%d", i/perObject))
					b.StartTimer()
				}
				if err := w.Append(ctx, p, crc); err != nil {
					b.Fatal(err)
				}
			}
			w.Close(ctx)
		})
	}
}

// BenchmarkRead reads from the page cache, as a caught-up follower does.
func BenchmarkRead(b *testing.B) {
	for _, size := range sizes {
		b.Run(fmt.Sprintf("%dKiB", size>>10), func(b *testing.B) {
			bucket, ctx, p := open(b, b.TempDir()), b.Context(), make([]byte, size)
			backendtest.Put(b, bucket, "a/b", p)
			b.SetBytes(int64(size))
			for b.Loop() {
				if err := bucket.ReadAt(ctx, "a/b", p, 0); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
