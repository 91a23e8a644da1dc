package relay_test

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/server/relay/relaytest"
	"github.com/walbridge/walbridge/server/segment/segmenttest"
)

// hostileBucket passes the bytes of each read of records, and those of the previous one, to tamper.
type hostileBucket struct {
	backends.Bucket
	previous []byte
	tamper   func(p, previous []byte)
}

func (b *hostileBucket) ReadAt(ctx context.Context, name string, p []byte, position int64) error {
	const maxProbe = 100
	if err := b.Bucket.ReadAt(ctx, name, p, position); err != nil || len(p) < maxProbe {
		return err
	}
	previous := b.previous
	if b.previous = bytes.Clone(p); previous != nil {
		b.tamper(p, previous)
	}
	return nil
}

// Encrypted batches are authenticated by their tags, and others by the response's digest.
func TestTamperedReadIsResentInline(t *testing.T) {
	for name, tamper := range map[string]func(p, previous []byte){
		"modified": func(p, _ []byte) { segmenttest.CorruptPreservingCRC(p[1000:]) },
		"swapped":  func(p, _ []byte) { copy(p, slices.Concat(p[len(p)/2:], p[:len(p)/2])) },
		"replayed": func(p, previous []byte) { copy(p, previous) },
		"zeroed":   func(p, _ []byte) { clear(p) },
	} {
		for _, encrypted := range []bool{true, false} {
			bucket := &hostileBucket{Bucket: mem.New(mem.Options{}), tamper: tamper}
			runCluster(t, fmt.Sprintf("%s,encrypted=%t", name, encrypted), func(t *testing.T, f *fixture) {
				for i := range int64(2) {
					first := relaytest.Batch(10*i, 5000)
					f.fetch(relaytest.Response(0, first, relaytest.Batch(10*i+5, 5000)))
					require.Equal(t, !encrypted, bytes.Contains(bucket.previous, first[100:200]))
					require.Contains(t, scrape(f.follower), fmt.Sprint("read_authentication_failures_total ", i))
				}
				require.Contains(t, scrape(f.follower), `reads_total{result="failed"} 1`)
				require.EqualValues(t, 10_000, peer(f.leader).InlineBytes["read_failed"])
				require.EqualValues(t, 10_000, peer(f.leader).StoredBytes, "a resent response is not stored")
				require.EqualValues(t, 10_000, f.leader.Relay.Topics()[0].StoredBytes)
			}, func(o *relaytest.Options) {
				o.Zones[0].Bucket, o.IsEncrypted = bucket, func() bool { return encrypted }
			})
		}
	}
}
