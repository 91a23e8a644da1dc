package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDescribeModuleVersion(t *testing.T) {
	for moduleVersion, want := range map[string]string{
		"":                                   "dev",
		"(devel)":                            "dev",
		"v0.1.0":                             "0.1.0",
		"v0.2.0-rc.1":                        "0.2.0-rc.1",
		"v0.1.0+dirty":                       "dev-0.1.0+dirty",
		"v0.0.0-20270101120000-16d78036aaaa": "dev-0.0.0-20270101120000-16d78036aaaa",
	} {
		require.Equal(t, want, describeModuleVersion(moduleVersion))
	}
}
