package main

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/backends/registry"
	"github.com/walbridge/walbridge/command/daemonconfig"
	"github.com/walbridge/walbridge/internal/console"
	"github.com/walbridge/walbridge/internal/human"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/cost"
)

func configCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "config",
		Short:   "Validate or document the daemon configuration",
		Example: "  walbridge config check " + defaultConfig,
	}
	rejectUnknownSubcommands(cmd)
	cmd.AddCommand(configCheckCommand(), configReferenceCommand())
	return cmd
}

func configCheckCommand() *cobra.Command {
	var output outputFormat
	cmd := &cobra.Command{
		Use:     "check FILE",
		Short:   "Validate a configuration file",
		Long:    "Validate FILE without contacting any bucket. Each error is reported with its line and column.",
		Example: "  walbridge config check " + defaultConfig,
		Args:    exactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return checkConfig(cmd.OutOrStdout(), args[0], output)
		},
	}
	output.addFlag(cmd)
	return cmd
}

// checkConfig validates a configuration file together with the price file that it names, and prints the result.
func checkConfig(w io.Writer, path string, output outputFormat) error {
	c, err := loadConfig(path)
	if err == nil {
		_, err = loadPrices(c)
	}
	if output == "json" {
		result := map[string]any{"ok": err == nil}
		if err != nil {
			result["errors"] = strings.Split(err.Error(), "\n")
		}
		return errors.Join(err, console.PrintJSON(w, result))
	}
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(w, "%s: ok, %s, quorum %d\n", path, human.Count(len(c.Zones), "zone"), c.Quorum)
	return err
}

func configReferenceCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "reference",
		Short:   "Print the documentation of all configuration keys",
		Example: "  walbridge config reference | less",
		Args:    exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := io.WriteString(cmd.OutOrStdout(), config.Reference())
			return err
		},
	}
}

// loadConfig reads and validates the daemon's configuration. Its errors are usage errors.
func loadConfig(path string) (*config.Config, error) {
	c, err := config.Load(path, registry.Validate)
	if err != nil {
		return nil, exitError{exitUsage, err}
	}
	return c, nil
}

// loadPrices returns the prices of the configured buckets. Its errors are usage errors.
func loadPrices(c *config.Config) (cost.Storage, error) {
	storage, err := daemonconfig.Prices(c)
	if err != nil {
		return storage, exitError{exitUsage, err}
	}
	return storage, nil
}
