package backendtest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
)

func sealEndsAppends(t testing.TB, b backends.Bucket) {
	const used, unused = "seal/used", "seal/deep/unused"
	p := pattern(used, 100)
	writers := []backends.Writer{MustCreate(t, b, used), MustCreate(t, b, unused)}
	MustAppend(t, writers[0], p)
	require.NoError(t, b.Seal(deadline(t), "seal"))
	for _, w := range writers {
		require.Error(t, Append(deadline(t), w, "late"), "an Append after Seal")
		MustClose(t, w)
	}
	WantContent(t, b, used, p)
	wantEnd(t, b, unused, 0)
}

// sealConfined also applies to a store that cannot seal.
func sealConfined(t testing.TB, b backends.Bucket) {
	const closed, outside, later = "seal/closed", "sealed/outside", "seal/later"
	p := pattern(closed, 100)
	Put(t, b, closed, p)
	w := MustCreate(t, b, outside)
	for _, dir := range []string{"seal", "seal", "missing"} {
		require.NoError(t, b.Seal(deadline(t), dir))
	}
	MustAppend(t, w, p)
	MustClose(t, w)
	Put(t, b, later, p)
	for _, name := range []string{closed, outside, later} {
		WantPrefix(t, b, name, p)
	}
	wantDeleted(t, b, closed)
}

// sealRace seals an object while its Writer appends. The object must have every Append that succeeds.
func sealRace(t testing.TB, b backends.Bucket) {
	const name = "seal/a"
	w := MustCreate(t, b, name)
	acknowledged := []byte("x")
	MustAppend(t, w, "x")
	ctx := deadline(t)
	sealed := make(chan error, 1)
	go func() { sealed <- b.Seal(ctx, "seal") }()
	for {
		isSealed := len(sealed) > 0
		if Append(ctx, w, "x") != nil {
			break
		}
		require.False(t, isSealed, "an Append has succeeded after Seal")
		acknowledged = append(acknowledged, 'x')
	}
	require.NoError(t, <-sealed)
	MustClose(t, w)
	WantPrefix(t, b, name, acknowledged)
}
