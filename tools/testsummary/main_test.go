package main

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func TestSummarize(t *testing.T) {
	event := func(action, test string, seconds int) string {
		return fmt.Sprintf(`{"Action":%q,"Package":"%spool","Test":%q,"Elapsed":%d}`+"\n", action, modulePrefix, test, seconds)
	}
	var unit string
	for seconds := range 12 {
		unit += event("pass", fmt.Sprint("Test", seconds), seconds)
	}
	integration := event("fail", "TestSlow", 90) + event("pass", "TestSlow/subtest", 80) + event("fail", "", 100)
	reports := fstest.MapFS{
		"unit.json":        {Data: []byte(unit)},
		"integration.json": {Data: []byte(integration)},
		"clusters.log":     {Data: []byte("relay.test brokers=3\nsmoke.test brokers=3\nrelay.test brokers=1\n")},
	}

	var out strings.Builder
	require.NoError(t, summarize(&out, reports, 3))
	require.Contains(t, out.String(), "=== slowest tests\n    90 s  pool.TestSlow\n    11 s  pool.Test11\n")
	require.Contains(t, out.String(), "pool.Test3\n=== Kafka clusters started: 3\n     2    relay\n     1    smoke\n")
	require.ErrorContains(t, summarize(&out, reports, 2), "3 Kafka clusters exceed the limit of 2")
}

func TestSummarizeWithoutReports(t *testing.T) {
	var out strings.Builder
	require.NoError(t, summarize(&out, fstest.MapFS{}, 0))
	require.Contains(t, out.String(), "Kafka clusters started: 0")
}
