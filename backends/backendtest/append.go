package backendtest

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
)

// Stores with higher limits are not tested at them: provoking 10,000 Appends would take too long.
const (
	countedAppends = 1000
	largeAppend    = 16 << 20
)

// Every byte is readable when its Append returns, while the Writer is open, and after its Close.
func appendReadable(t testing.TB, b backends.Bucket) {
	const name = "append/a"
	p := pattern(name, 70_001)
	w := MustCreate(t, b, name)
	MustAppend(t, w, p)
	WantContent(t, b, name, p)
	MustClose(t, w)
	WantContent(t, b, name, p)
	wantList(t, b, "append", name)
}

func appendMany(t testing.TB, b backends.Bucket) {
	const name = "append/a"
	w := MustCreate(t, b, name)
	var want []byte
	for i := range min(b.Caps().Appends, 12) {
		p := pattern(fmt.Sprint(i), 1+i*i*97)
		MustAppend(t, w, p)
		want = append(want, p...)
		WantContent(t, b, name, want)
	}
	MustClose(t, w)
	WantContent(t, b, name, want)
}

func appendLarge(t testing.TB, b backends.Bucket) {
	const name = "append/a"
	p := pattern(name, int(min(b.Caps().MaxAppend, 5<<20+1)))
	Put(t, b, name, p)
	WantContent(t, b, name, p)
}

// Bytes that do not match their checksum are not stored, and the error is final.
func appendChecksum(t testing.TB, b backends.Bucket) {
	for _, good := range []int{0, 1} {
		if good >= b.Caps().Appends {
			continue
		}
		name := fmt.Sprintf("append/after%d", good)
		w := MustCreate(t, b, name)
		var want []byte
		for range good {
			want = pattern("good", 100)
			MustAppend(t, w, want)
		}
		bad := pattern("bad", 100)
		require.ErrorIs(t, w.Append(deadline(t), bad, backends.Checksum(bad)^1), backends.ErrChecksum, name)
		wantAppendsFail(t, w)
		MustClose(t, w)
		if good == 0 && !exists(t, b, name) {
			wantMissing(t, b, name)
		} else {
			WantContent(t, b, name, want)
		}
	}
}

// wantAppendsFail checks that every Append to w fails, after a failed Append or a Close.
func wantAppendsFail(t testing.TB, w backends.Writer) {
	t.Helper()
	for range 2 {
		require.ErrorIs(t, Append(deadline(t), w, pattern("late", 100)), backends.ErrClosed)
	}
}

func appendUntouched(t testing.TB, b backends.Bucket) {
	const name = "append/a"
	p := pattern(name, 5000)
	before := bytes.Clone(p)
	Put(t, b, name, p[:4000])
	require.Equal(t, before, p, "Append modified the bytes it was given, or the bytes after them")
}

func appendAfterClose(t testing.TB, b backends.Bucket) {
	const name = "append/a"
	w := MustCreate(t, b, name)
	MustClose(t, w)
	wantAppendsFail(t, w)
	if exists(t, b, name) {
		wantEnd(t, b, name, 0)
	}
}

// After its object was deleted, a Writer may fail or create the object again. It must not acknowledge data that
// cannot be read.
func appendAfterDelete(t testing.TB, b backends.Bucket) {
	const name = "append/a"
	w := MustCreate(t, b, name)
	wantDeleted(t, b, name)
	p := pattern(name, 100)
	if err := Append(deadline(t), w, p); err == nil {
		WantContent(t, b, name, p)
	}
	MustClose(t, w)
}

func appendTooMany(t testing.TB, b backends.Bucket) {
	const name = "append/a"
	appends := b.Caps().Appends
	w := MustCreate(t, b, name)
	want := pattern(name, appends)
	for p := range slices.Chunk(want, 1) {
		MustAppend(t, w, p)
	}
	require.ErrorIs(t, Append(deadline(t), w, pattern("more", 100)), backends.ErrTooMany)
	wantAppendsFail(t, w)
	MustClose(t, w)
	WantContent(t, b, name, want)
}

func appendTooLarge(t testing.TB, b backends.Bucket) {
	const name = "append/a"
	largest := b.Caps().MaxAppend
	w := MustCreate(t, b, name)
	require.ErrorIs(t, Append(deadline(t), w, make([]byte, largest+1)), backends.ErrTooLarge)
	wantAppendsFail(t, w)
	MustClose(t, w)
	if exists(t, b, name) {
		wantEnd(t, b, name, 0)
	}
	fits := pattern(name, int(largest))
	Put(t, b, "append/b", fits)
	WantContent(t, b, "append/b", fits)
}
