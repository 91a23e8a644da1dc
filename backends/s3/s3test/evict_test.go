package s3test

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestEvictionKeepsMarkers(t *testing.T) {
	const capacity = 2 << 20
	var queue evictionQueue
	assert.Empty(t, queue.add("marker", 100, capacity))
	assert.Empty(t, queue.add("first", 1<<20, capacity))
	assert.Empty(t, queue.add("second", 1<<20, capacity))
	assert.Equal(t, []string{"first"}, queue.add("third", 1<<20, capacity))
	assert.Equal(t, []string{"second", "third"}, queue.add("larger than the capacity", 3<<20, capacity))
}
