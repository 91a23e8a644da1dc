package mem_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/backends/mem"
)

func TestConformance(t *testing.T) {
	for name, o := range map[string]mem.Options{
		"default": {},
		"like S3": {Appends: 1, MaxAppend: 1 << 20, CreateOnAppend: true},
		"rapid":   {Appends: 100, MaxAppend: 4 << 20, Seals: true},
		"one":     {Appends: 1},
	} {
		t.Run(name, func(t *testing.T) {
			backendtest.Run(t, func(*testing.T) backends.Bucket { return mem.New(o) })
		})
	}
}

// Objects survive Close, so that tests can simulate a restart.
func TestReopen(t *testing.T) {
	b := mem.New(mem.Options{})
	backendtest.MustAppend(t, backendtest.MustCreate(t, b, "a/b"), "kept")
	require.NoError(t, b.Close())
	backendtest.WantContent(t, b, "a/b", "kept")
}
