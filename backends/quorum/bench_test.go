package quorum

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/backends/internal/objstore"
)

// spy is a store that passes its input to a function and drops it.
type spy struct {
	backends.Bucket
	appended func([]byte)
}

func (s spy) Create(context.Context, string) (backends.Writer, error) {
	return &objstore.Writer{
		Caps:      s.Caps(),
		Store:     func(_ context.Context, p []byte, _ uint32, _ int64) error { s.appended(p); return nil },
		WrapError: func(_ context.Context, err error) error { return err },
	}, nil
}

func (spy) Caps() backends.Caps { return backends.Caps{Appends: 1 << 30, MaxAppend: 1 << 30} }

func (spy) Close() error { return nil }

// BenchmarkAppend measures the overhead of the quorum. The allocated bytes show that it copies nothing.
func BenchmarkAppend(b *testing.B) {
	for _, size := range []int{1 << 10, 300 << 10, 4 << 20} {
		for _, zones := range []int{0, 1, 3} {
			b.Run(fmt.Sprintf("%d KiB/%d zones", size>>10, zones), func(b *testing.B) {
				p := make([]byte, size)
				crc := backends.Checksum(p)
				var bucket backends.Bucket = spy{appended: func([]byte) {}}
				if zones > 0 {
					bucket = newTest(b, Options{}, slices.Repeat([]backends.Bucket{bucket}, zones)...)
				}
				defer bucket.Close()
				w := backendtest.MustCreate(b, bucket, "x")
				b.SetBytes(int64(size))
				b.ReportAllocs()
				for b.Loop() {
					if err := w.Append(b.Context(), p, crc); err != nil {
						b.Fatal(err)
					}
				}
				backendtest.MustClose(b, w)
			})
		}
	}
}
