package gcs

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"cloud.google.com/go/storage"
	"github.com/stretchr/testify/require"
)

var someHandle = storage.ReadHandle("handle")

func TestHandleOfDeletedObjectIsNotCached(t *testing.T) {
	var c handleCache
	start := c.startRead()
	c.remove("a")
	c.put("a", someHandle, start)
	require.Nil(t, c.get("a"))
}

func TestHandlesExpireOneByOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c handleCache
		start := c.startRead()
		time.Sleep(time.Second)
		c.put("old", someHandle, start)
		c.put("new", someHandle, c.startRead())

		time.Sleep(maxHandleAge - time.Second - time.Nanosecond)
		require.NotNil(t, c.get("old"))
		time.Sleep(time.Nanosecond)
		require.Nil(t, c.get("old"), "the age counts from the start of the read")
		require.NotNil(t, c.get("new"))

		c.put("newest", someHandle, c.startRead())
		require.NotContains(t, c.byName, "old", "an expired handle is freed")
	})
}

func TestFullHandleCacheEvictsTheOldest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c handleCache
		c.put("renewed", someHandle, c.startRead())
		for i := range maxHandles {
			c.put(strconv.Itoa(i), someHandle, c.startRead())
			if i == 10 {
				c.put("renewed", someHandle, c.startRead())
			}
		}
		require.Len(t, c.queue, maxHandles)
		require.Len(t, c.byName, maxHandles)
		require.Nil(t, c.get("0"))
		require.NotNil(t, c.get("1"))
		require.NotNil(t, c.get("renewed"))
	})
}
