package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStoreGroupReplacesOnlyItsRows(t *testing.T) {
	path := filepath.Join(t.TempDir(), "results.json")
	require.NoError(t, storeGroup(path, "relay", []Row{{Name: "relay.removed"}, {Name: "relay.cpu", Value: 1}}))
	require.NoError(t, storeGroup(path, "core", []Row{{Name: "core.copy_throughput", Value: 2}}))
	require.NoError(t, storeGroup(path, "relay", []Row{{Name: "relay.cpu", Value: 3}}))
	stored, err := os.ReadFile(path)
	require.NoError(t, err)
	var rows []Row
	require.NoError(t, json.Unmarshal(stored, &rows))
	values := map[string]float64{}
	for _, r := range rows {
		values[r.Name] = r.Value
	}
	require.Equal(t, map[string]float64{"core.copy_throughput": 2, "relay.cpu": 3}, values)
}

func TestInterleaveCancelsDrift(t *testing.T) {
	now := 0
	a, b := interleave(4, "a", "b", func(string) int { now++; return now })
	require.Equal(t, []int{1, 4, 5, 8}, a)
	require.Equal(t, []int{2, 3, 6, 7}, b)
}
