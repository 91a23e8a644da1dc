package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStoreRowsReplacesOnlyTheirSubjects(t *testing.T) {
	path := filepath.Join(t.TempDir(), "results.json")
	require.NoError(t, storeRows(path, []Row{{Name: "relay.removed"}, {Name: "relay.cpu", Value: 1}}))
	require.NoError(t, storeRows(path, []Row{{Name: "core.copy_throughput", Value: 2}}))
	require.NoError(t, storeRows(path, []Row{{Name: "relay.cpu", Value: 3}}))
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

func TestTableShowsSpreadAndUnfinishedWarmUp(t *testing.T) {
	row := medianRow("relay.cpu", "s", []float64{30, 10, 20}, []float64{4, 5, 6})
	cold := &machine{unfinishedWarmUp: 0.5}
	var table strings.Builder
	require.NoError(t, writeTable(&table, append(cold.labelWarmUp([]Row{row}), row.minusBaseline())))
	lines := strings.Split(table.String(), "\n")
	require.Regexp(t, `20 \(10 to 30\) +s +5 \(4 to 6\) +4 .*warm-up unfinished: JIT at 0.50 cores`, lines[1])
	require.Regexp(t, `15 \(5 to 25\) +s +- +- +no +0% *$`, lines[2])
}

func TestPartsAreSelectedAndStoredAlone(t *testing.T) {
	part := group{name: "scale.recovery"}
	require.True(t, part.isSelected("scale") && part.isSelected("scale.recovery"))
	require.False(t, part.isSelected("scale.idle") || part.isSelected("sca"))

	path := filepath.Join(t.TempDir(), "results.json")
	require.NoError(t, storeRows(path, []Row{{Name: "scale.removed", Part: "a"}, {Name: "scale.other", Part: "b"}}))
	require.NoError(t, storeRows(path, []Row{{Name: "scale.new", Part: "a"}}))
	stored, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Regexp(t, `(?s)scale.new.*scale.other`, string(stored))
	require.NotContains(t, string(stored), "scale.removed")
}

func TestTableShowsFloorAndExtrapolation(t *testing.T) {
	var table strings.Builder
	require.NoError(t, writeTable(&table, []Row{{Name: "scale.replay_s", Value: 90, Floor: 30, Extrapolated: true}}))
	require.Regexp(t, `90 +floor 30 +3 .*\[extrapolated\]`, table.String())
}
