package logreader

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
)

func TestReadCoalescing(t *testing.T) {
	section := func(object string, at int64, length uint32) storedlog.Part {
		return storedlog.Part{Section: &storedlog.Section{Object: object, Position: at, Length: length}}
	}
	logs := [][]storedlog.Part{
		{section("a", 100, 50), section("a", 400, 50), section("a", 400+maxGap+100, 10),
			section("b", 0, maxReadBytes+1), section("b", maxReadBytes+1, 1)},
		{section("a", 150, 50), section("a", 350, 50), section("c", 10, 10)},
		{section("b", maxReadBytes+2, 9), section("a", 0, 10)}, // Storage order differs from log order.
	}
	var got []string
	plan := newReadPlan(logs, func(int) bool { return false })
	for s := plan.next(); s != nil; s = plan.next() {
		read := fmt.Sprintf("%s %d-%d:", s.object, s.start, s.end)
		for _, p := range s.parts {
			read += fmt.Sprintf(" %d@%d", p.log, p.Section.Position)
		}
		got = append(got, read)
	}
	want := []string{
		"a 100-450: 0@100 0@400 1@150 1@350",
		fmt.Sprintf("a %d-%d: 0@%[1]d", 400+maxGap+100, 400+maxGap+110),
		fmt.Sprintf("b 0-%d: 0@0", maxReadBytes+1),
		fmt.Sprintf("b %d-%d: 0@%[1]d 2@%[3]d", maxReadBytes+1, maxReadBytes+11, maxReadBytes+2),
		"a 0-10: 2@0",
		"c 10-20: 1@10",
	}
	require.Equal(t, want, got)
}

func TestReadAheadGrowsOnlyWhileReadsAreFast(t *testing.T) {
	limitAfter := func(a *readAhead, duration time.Duration) int64 {
		for range 200 {
			require.NoError(t, a.acquire(t.Context(), maxReadBytes))
			a.release(maxReadBytes, duration)
		}
		require.False(t, a.free.TryAcquire(a.limit+1))
		require.True(t, a.free.TryAcquire(a.limit))
		a.free.Release(a.limit)
		return a.limit
	}
	terabyte := newReadAhead(1e12)
	require.EqualValues(t, minReadAheadBytes, limitAfter(terabyte, time.Second))
	require.EqualValues(t, maxReadAheadBytes, limitAfter(terabyte, 70*time.Millisecond))
	require.EqualValues(t, minReadAheadBytes, limitAfter(terabyte, time.Second))
	require.EqualValues(t, minReadAheadBytes, limitAfter(newReadAhead(10e9), 70*time.Millisecond))
}

// slowObjectStore takes a minute to read the object 1-slow. It has no object.
type slowObjectStore struct{ *quorum.Bucket }

func (slowObjectStore) ReadValid(_ context.Context, name string, _ int, _ int64, _ func([]byte) error) ([]byte, error) {
	if name == "1-slow" {
		time.Sleep(time.Minute)
	}
	return nil, backends.ErrNotFound
}

func partsIn(objects ...string) (parts []storedlog.Part) {
	for _, object := range objects {
		parts = append(parts, storedlog.Part{Section: &storedlog.Section{Object: object, Length: maxReadBytes}})
	}
	return parts
}

func TestSlowReadDelaysOnlyItsOwnLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plan := newReadPlan([][]storedlog.Part{partsIn("1-slow", "3"), partsIn("2", "4")}, func(int) bool { return false })
		var used []string
		require.NoError(t, readParts(t.Context(), slowObjectStore{}, plan, newReadAhead(0), func(p partData) error {
			used = append(used, p.Section.Object)
			return nil
		}))
		require.Equal(t, []string{"2", "4", "1-slow", "3"}, used)
	})
}

func TestStoppedLogIsNotRead(t *testing.T) {
	isStopped := false
	plan := newReadPlan([][]storedlog.Part{partsIn("1", "2", "4"), partsIn("3")}, func(log int) bool { return isStopped && log == 0 })
	require.Equal(t, "1", plan.next().object)
	isStopped = true
	require.Equal(t, "3", plan.next().object)
	require.Nil(t, plan.next())
}
