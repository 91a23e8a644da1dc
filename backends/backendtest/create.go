package backendtest

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
)

// wantExists checks that name cannot be created: Create or the first Append must fail.
func wantExists(t testing.TB, b backends.Bucket, name string) {
	t.Helper()
	w, err := b.Create(deadline(t), name)
	if err == nil {
		err = Append(deadline(t), w, pattern("intruder", 100))
		MustClose(t, w)
	}
	require.ErrorIs(t, err, backends.ErrExists, "the second Create of %s, or its first Append", name)
}

func createExists(t testing.TB, b backends.Bucket) {
	const name = "create/a"
	p := pattern(name, 300)
	w := MustCreate(t, b, name)
	MustAppend(t, w, p)
	wantExists(t, b, name) // while its writer is open
	MustClose(t, w)
	wantExists(t, b, name)
	WantContent(t, b, name, p)
}

// Either Create or the first Append reserves the name. In both cases, only one writer can append.
func createExistsEmpty(t testing.TB, b backends.Bucket) {
	const name = "create/a"
	p := pattern(name, 300)
	first := MustCreate(t, b, name)
	second, err := b.Create(deadline(t), name)
	MustAppend(t, first, p)
	if err == nil {
		err = Append(deadline(t), second, pattern("second", 300))
		MustClose(t, second)
	}
	require.ErrorIs(t, err, backends.ErrExists, "the second Create, or its first Append")
	MustClose(t, first)
	WantContent(t, b, name, p)
}

func createConcurrent(t testing.TB, b backends.Bucket) {
	const rounds, creators = 10, 4
	for round := range rounds {
		name := fmt.Sprintf("create/%d/%d", round%2, round)
		start := make(chan struct{})
		errs := make([]error, creators)
		var group sync.WaitGroup
		for i := range creators {
			group.Go(func() {
				<-start
				errs[i] = backends.Write(deadline(t), b, name, pattern(fmt.Sprint(i), 200))
			})
		}
		close(start)
		group.Wait()
		winners := 0
		for i, err := range errs {
			if err == nil {
				winners++
				WantContent(t, b, name, pattern(fmt.Sprint(i), 200))
			} else {
				require.ErrorIs(t, err, backends.ErrExists)
			}
		}
		require.Equal(t, 1, winners, "successful creators of %s", name)
	}
}

// If an object exists before its first Append, it has length 0 and is listed; otherwise neither is true. Closing a
// Writer that appended nothing changes neither, and the object can be deleted.
func createEmpty(t testing.TB, b backends.Bucket) {
	const name = "create/a"
	w := MustCreate(t, b, name)
	open := exists(t, b, name)
	MustClose(t, w)
	require.Equal(t, open, exists(t, b, name), "existence before and after the Close of an unused Writer")
	if open {
		wantEnd(t, b, name, 0)
		wantList(t, b, "create", name)
		wantExists(t, b, name)
	} else {
		wantMissing(t, b, name)
		wantList(t, b, "create")
	}
	wantDeleted(t, b, name)
	wantMissing(t, b, name)
}

func createOutlivesCtx(t testing.TB, b backends.Bucket) {
	const name = "create/a"
	ctx, cancel := context.WithCancel(deadline(t))
	w, err := b.Create(ctx, name)
	cancel()
	require.NoError(t, err)
	p := pattern(name, 100)
	MustAppend(t, w, p)
	MustClose(t, w)
	WantContent(t, b, name, p)
}
