package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/server/cost"
)

// The bill of the scaled load must equal that of the modeled load at list prices.
func TestMonthlyBill(t *testing.T) {
	list, err := listPrices()
	require.NoError(t, err)
	require.NotEqual(t, list, scaleRequestPrices(list, loadScale), "scaling must leave the list prices unchanged")

	hour := sample{duration: time.Hour, crossAZ: [3]int64{1 << 30, 2 << 30, 3 << 30}, buckets: cost.Usage{cost.Writes: 1000, cost.Written: 1e9}}
	got := monthlyBill(hour, list)
	require.InDelta(t, 730*loadScale*6*0.02, got.crossAZ, 1e-6)
	require.InDelta(t, 730*list.Dollars(cost.Usage{cost.Writes: loadScale * 1000, cost.Written: loadScale * 1e9}), got.buckets, 1e-6)
}
