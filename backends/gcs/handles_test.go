package gcs

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"cloud.google.com/go/storage"
	"github.com/stretchr/testify/require"
)

func TestHandleCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c handleCache
		handle := storage.ReadHandle("handle")
		isCached := func() bool { h, _ := c.get("a"); return h != nil }

		_, version := c.get("a")
		c.remove("a")
		c.put("a", handle, version)
		require.False(t, isCached(), "after a read that overlapped a delete")

		_, version = c.get("a")
		c.put("a", handle, version)
		time.Sleep(maxHandleAge - 1)
		require.True(t, isCached(), "before the expiry")
		time.Sleep(time.Nanosecond)
		require.False(t, isCached(), "after the expiry")

		_, version = c.get("a")
		for i := range maxHandles + 1 {
			c.put(strconv.Itoa(i), handle, version)
		}
		require.LessOrEqual(t, len(c.handles), maxHandles)
	})
}
