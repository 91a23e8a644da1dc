package backendtest

import (
	"bytes"
	"fmt"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
)

// Runs writes, reads, listings and deletes concurrently, to detect data races and interference. Each reader must be
// able to read all bytes that are already durable.
func concurrency(t testing.TB, b backends.Bucket) {
	const writers, objects = 4, 4
	ctx := deadline(t)
	durable := make(chan []byte) // the content of an object, whose first line is its name
	var writing, reading sync.WaitGroup
	for i := range writers {
		writing.Go(func() {
			for j := range objects {
				name := fmt.Sprintf("concurrency/%d/%d/%d", j%2, i, j)
				w, err := b.Create(ctx, name)
				if !assert.NoError(t, err) {
					return
				}
				content := []byte(name + "\n")
				assert.NoError(t, Append(ctx, w, content))
				durable <- content
				for k := range min(b.Caps().Appends-1, 3) {
					p := pattern(fmt.Sprint(name, k), 1000)
					assert.NoError(t, Append(ctx, w, p))
					content = append(bytes.Clone(content), p...)
					durable <- content
				}
				assert.NoError(t, w.Close(ctx))
			}
		})
	}
	for i := range 2 {
		reading.Go(func() {
			reads := 0
			for content := range durable {
				reads++
				other := fmt.Sprintf("concurrency/1/deleted%d-%d", i, reads) // GCS allows one write per second to a name.
				name, _, _ := bytes.Cut(content, []byte("\n"))
				got := make([]byte, len(content))
				assert.NoError(t, b.ReadAt(ctx, string(name), got, 0))
				assert.True(t, bytes.Equal(got, content), "%s: wrong content", name)
				assert.NoError(t, backends.Write(ctx, b, other, content))
				listed := false
				for o, err := range b.List(ctx, "concurrency") {
					assert.NoError(t, err)
					listed = listed || o.Name == string(name)
				}
				assert.True(t, listed, "List during writes omitted %s", name)
				_, err := b.Delete(ctx, []string{other})
				assert.NoError(t, err)
			}
		})
	}
	writing.Wait()
	close(durable)
	reading.Wait()
	require.Len(t, list(t, b, ""), writers*objects)
}
