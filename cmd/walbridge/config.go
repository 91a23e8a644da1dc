package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/registry"
	"github.com/walbridge/walbridge/server/config"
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
			c, err := loadConfig(args[0])
			if err == nil {
				_, err = loadPrices(c)
			}
			if output == "json" {
				result := map[string]any{"ok": err == nil}
				if err != nil {
					result["errors"] = strings.Split(err.Error(), "\n")
				}
				return errors.Join(err, printJSON(cmd.OutOrStdout(), result))
			}
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: ok, %d zones, quorum %d\n", args[0], len(c.Zones), c.Quorum)
			return err
		},
	}
	output.addFlag(cmd)
	return cmd
}

func configReferenceCommand() *cobra.Command {
	var output outputFormat
	cmd := &cobra.Command{
		Use:     "reference",
		Short:   "Print the documentation of all configuration keys",
		Example: "  walbridge config reference | less",
		Args:    exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if output == "json" {
				return printJSON(cmd.OutOrStdout(), config.Keys)
			}
			_, err := io.WriteString(cmd.OutOrStdout(), config.Reference())
			return err
		},
	}
	output.addFlag(cmd)
	return cmd
}

func loadConfig(path string) (*config.Config, error) {
	c, err := config.Load(path, registry.Validate)
	if err != nil {
		return nil, exitError{exitUsage, err}
	}
	return c, nil
}

// openZones returns lazily opened buckets for commands that access storage without a daemon.
func openZones(ctx context.Context, zones []config.Zone) []backends.Zone {
	var opened []backends.Zone
	for _, z := range zones {
		bucket := registry.OpenLazy(z.URL, time.Minute, slog.New(slog.DiscardHandler))
		opened = append(opened, backends.Zone{Name: z.Name, Bucket: bucket})
		go watchBucket(ctx, opened[len(opened)-1])
	}
	return opened
}
