package doctor

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/server/relay/cost"
)

func TestMeasureSkipsFailedBucketAndCleansUp(t *testing.T) {
	zone := t.TempDir()
	all, err := measure(t.Context(), fileConfig(t, 1, "/nonexistent", zone), 3, func(string) {})
	require.ErrorContains(t, err, "zone a: ")
	require.Len(t, all, len(measuredSizes))
	for i, z := range all {
		require.Equal(t, []any{"b", measuredSizes[i]}, []any{z.Zone, z.Bytes})
		require.Positive(t, z.Objects)
		require.Positive(t, min(z.Append.P50, z.Read.P50))
		require.GreaterOrEqual(t, z.Append.P99, z.Append.P50)
	}
	require.NoError(t, filepath.WalkDir(zone, func(name string, d os.DirEntry, err error) error {
		require.True(t, err != nil || d.IsDir(), "%s was not deleted", name)
		return err
	}))
}

func TestPercentiles(t *testing.T) {
	var times []time.Duration
	for i := range 100 {
		times = append(times, time.Duration(100-i)*time.Millisecond)
	}
	require.Equal(t, Percentiles{P50: 51, P99: 99}, percentiles(times))
	require.Zero(t, percentiles(nil))
}

func TestMeasurePlan(t *testing.T) {
	aws, err := cost.ListPrices().Cloud("aws-us-east-1")
	require.NoError(t, err)
	require.Contains(t, MeasurePlan(3, aws.Prices[cost.Zonal]), "Estimated cost: $0.002.")
	require.Contains(t, MeasurePlan(2, nil), "606 objects (230.4 MiB). The prices of these buckets are unknown.")
}
