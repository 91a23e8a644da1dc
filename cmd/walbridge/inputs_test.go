package main

import (
	"fmt"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOversizedFilesAreRefused(t *testing.T) {
	huge := writeFile(t, "")
	require.NoError(t, os.Truncate(huge, 1<<30))    // It is sparse.
	broker, err := net.Listen("tcp", "127.0.0.1:0") // It never responds, so no command may get as far as a request.
	require.NoError(t, err)
	defer broker.Close()
	bootstrap := " --bootstrap-server " + broker.Addr().String()
	for command, limit := range map[string]string{
		"savings" + bootstrap + " --prices":                   "64 KiB",
		"exporter" + bootstrap + " --prices":                  "64 KiB",
		"config check":                                        "64 KiB",
		"status --config":                                     "64 KiB",
		"savings" + bootstrap + " --latencies":                "16 MiB",
		"savings" + bootstrap + " --subnets":                  "16 MiB",
		"savings" + bootstrap + " --command-config":           "16 MiB",
		"savings --from":                                      "256 MiB",
		"zones --nodes":                                       "512 MiB",
		"backup restore" + bootstrap + " --server-properties": "16 MiB",
	} {
		expect(t, exitUsage, "is larger than "+limit, append(strings.Fields(command), huge)...)
	}
	expect(t, exitUsage, "/dev/zero is larger than 64 KiB", "config", "check", "/dev/zero")
}

func TestConfigCheckOfAnotherYAMLFile(t *testing.T) {
	withKeys := func(count int) string {
		var keys strings.Builder
		for i := range count {
			fmt.Fprintf(&keys, "k%x:\n", i)
		}
		return writeFile(t, keys.String())
	}
	expect(t, exitUsage, "stopped after 20 errors", "config", "check", withKeys(500))
	expect(t, exitUsage, "stopped after 20 errors", "config", "check", writeFile(t, "zones:\n"+strings.Repeat("- {}\n", 600)))
	expect(t, exitUsage, "check that it is the right file", "config", "check", withKeys(9000))
}
