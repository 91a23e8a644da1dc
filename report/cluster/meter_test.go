package cluster_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/report/cluster"
)

func TestMeter(t *testing.T) {
	type log = cluster.Log
	for _, tc := range []struct {
		name    string
		logs    []log // samples; Leader -1 omits the partition
		want    float64
		unknown bool
	}{
		{"grows", []log{{End: 10, Size: 1000}, {End: 20, Size: 2000}, {End: 40, Size: 5000}}, 4000, false},
		{"idle", []log{{End: 10, Size: 1000}, {End: 10, Size: 1000}}, 0, false},
		{"segment deleted", []log{{End: 10, Size: 1000}, {End: 20, Size: 2000}, {End: 30, Size: 500},
			{End: 40, Size: 1500}}, 3000, false},
		{"compacted while idle", []log{{End: 10, Size: 1000}, {End: 10, Size: 200}}, 0, false},
		{"leader change", []log{{End: 10, Size: 1000}, {End: 20, Size: 2000}, {Leader: 1, End: 30, Size: 9000}}, 2000,
			false},
		{"missing sample", []log{{End: 10, Size: 1000}, {Leader: -1}, {End: 30, Size: 3000}}, 2000, false},
		{"topic recreated", []log{{End: 10, Size: 1000}, {End: 2, Size: 200}, {End: 4, Size: 400}}, 200, false},
		{"only shrinks", []log{{End: 10, Size: 1000}, {End: 20, Size: 200}}, 0, true},
	} {
		var m cluster.LogMeter
		now := time.Unix(1, 0)
		for _, l := range tc.logs {
			now = now.Add(10 * time.Second)
			logs := map[cluster.PartitionID]log{}
			if l.Leader >= 0 {
				logs[cluster.PartitionID{Topic: "t"}] = l
			}
			m.Add(now, logs)
		}
		l := m.Load()
		require.Equal(t, tc.want, l.Flows[0].Bytes, tc.name)
		require.Equal(t, tc.unknown, slices.Contains(l.Unsized, "t"), tc.name)
		require.Equal(t, slices.Contains([]string{"segment deleted", "compacted while idle", "only shrinks"}, tc.name), len(l.Shrinking) == 1, tc.name)
		require.Equal(t, time.Duration(len(tc.logs)-1)*10*time.Second, l.Duration, tc.name)
	}
}
