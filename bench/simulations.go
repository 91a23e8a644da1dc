package main

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"strconv"

	"github.com/stretchr/testify/require"
)

// attributes are the results that Go tests have reported with t.Attr.
type attributes struct {
	t     *trial
	byKey map[string]string
}

// runSimulations runs the tests that match a pattern. Virtual time requires testing/synctest, so such measurements are tests.
func runSimulations(t *trial, pattern string, packages ...string) attributes {
	args := []string{"test", "-json", "-count=1", "-timeout=1h", "-short=" + strconv.FormatBool(quick), "-run=" + pattern}
	command := exec.CommandContext(t.ctx, "go", append(args, packages...)...)
	command.Stderr = os.Stderr
	output, err := command.Output()
	require.NoError(t, err, "%s", output)

	results := attributes{t: t, byKey: map[string]string{}}
	for line := range bytes.Lines(output) {
		var event struct{ Action, Key, Value string }
		require.NoError(t, json.Unmarshal(line, &event))
		if event.Action == "attr" {
			results.byKey[event.Key] = event.Value
		}
	}
	return results
}

// value returns an attribute that must be a number.
func (a attributes) value(key string) float64 {
	value, err := strconv.ParseFloat(a.byKey[key], 64)
	require.NoError(a.t, err, key)
	return value
}
