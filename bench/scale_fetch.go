package main

import (
	"crypto/rand"
	"fmt"
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/daemon"
	"github.com/walbridge/walbridge/server/rpc/agenttest"
)

// scaleFetchPart compares a FetchLogSegment of 1 MB in 1,000 sections with one GET of 1 MB, on S3 Express.
func scaleFetchPart(t *trial) []Row {
	const totalBytes, sections, rounds = 1_000_000, 1000, 21
	_, daemons := startDaemons(t, 1, 1)
	client := daemons[0].Client()
	data := make([]byte, totalBytes)
	_, _ = rand.Read(data) // It never fails.

	// fetchTwice returns the times of two fetches of a new copy. Only the first one reads the frame's index.
	fetchTwice := func(sections int) (ms [2]float64) {
		stored, err := daemon.NewUpload(slices.Collect(slices.Chunk(data, totalBytes/sections))...).Do(t.ctx, client)
		require.NoError(t, err)
		for i := range ms {
			start := time.Now()
			fetched, err := client.Fetch(t.ctx, agenttest.Whole(stored.GetLocation(), stored.GetSections()...))
			ms[i] = millis(time.Since(start))
			require.NoError(t, err)
			require.True(t, slices.Equal(data, fetched), "the fetch has returned other bytes")
		}
		return ms
	}
	busy := new(machine).measureBusy(t)
	many, one := interleave(rounds, sections, 1, fetchTwice)
	first, second := func(ms [2]float64) float64 { return ms[0] }, func(ms [2]float64) float64 { return ms[1] }
	fetch, get := median(valuesOf(many, first)), median(valuesOf(one, second))
	return []Row{{
		Name: "scale.fetch_sections_ratio", Unit: "times one GET", Value: fetch / get, Floor: 1, Busy: busy(),
		Note: fmt.Sprintf("%.1f ms, and %.1f ms with the index in the cache; one GET through the daemon takes %.1f ms",
			fetch, median(valuesOf(many, second)), get),
	}}
}
