package main

import (
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/internal/console"
)

// version is set by the linker in release builds.
var version = ""

func versionCommand() *cobra.Command {
	var output outputFormat
	cmd := &cobra.Command{
		Use:     "version",
		Short:   "Print the version",
		Example: "  walbridge version --output json",
		Args:    exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if output == "json" {
				return console.PrintJSON(cmd.OutOrStdout(), map[string]string{
					"version": buildVersion(), "go": runtime.Version(), "os": runtime.GOOS, "arch": runtime.GOARCH,
				})
			}
			_, err := fmt.Fprintln(cmd.OutOrStdout(), "walbridge version", buildVersion())
			return err
		},
	}
	output.addFlag(cmd)
	return cmd
}

// buildVersion returns the version of a release build, or else the one in Go's build information.
func buildVersion() string {
	if version != "" {
		return version
	}
	info, hasInfo := debug.ReadBuildInfo()
	if !hasInfo {
		return "dev"
	}
	return describeModuleVersion(info.Main.Version)
}

// untagged matches the end of a version that Go has derived from a commit without a tag, or from modified files.
var untagged = regexp.MustCompile(`(\d{14}-[0-9a-f]{12}|\+dirty)$`)

// describeModuleVersion returns a tag without its "v". All other results begin with "dev", so that doctor does not compare
// them with the agent's version.
func describeModuleVersion(moduleVersion string) string {
	number, isKnown := strings.CutPrefix(moduleVersion, "v")
	switch {
	case !isKnown:
		return "dev"
	case untagged.MatchString(number):
		return "dev-" + number
	}
	return number
}
