package main

import (
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/registry"
	"github.com/walbridge/walbridge/server/config"
)

func configCommand() *cobra.Command {
	c := &cobra.Command{Use: "config", Short: "Check or explain the configuration"}
	c.AddCommand(&cobra.Command{
		Use:     "check FILE",
		Short:   "Check a configuration file without starting anything",
		Long:    "Check reads FILE like serve, and reports every mistake with its line, column and valid values.",
		Example: "  walbridge config check /etc/walbridge/walbridge.yaml",
		Args:    exactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := loadConfig(args[0])
			if err != nil {
				return err
			}
			if _, err := pricesOf(c); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "%s: ok, broker %d of cluster %s, %d zones, quorum %d\n", args[0], c.BrokerID,
				c.ClusterID, len(c.Zones), c.Quorum)
			return nil
		},
	})
	c.AddCommand(&cobra.Command{
		Use:     "reference",
		Short:   "Explain every configuration key, as Markdown",
		Example: "  walbridge config reference | less",
		Args:    exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := io.WriteString(cmd.OutOrStdout(), config.Reference())
			return err
		},
	})
	return c
}

func loadConfig(path string) (*config.Config, error) {
	c, err := config.Load(path, registry.Validate)
	if err != nil {
		return nil, exitError{exitUsage, err}
	}
	return c, nil
}

// openStores returns lazily opened buckets for commands that access storage without a daemon.
func openStores(zones []config.Zone) []backends.Zone {
	var opened []backends.Zone
	for _, z := range zones {
		bucket := registry.OpenLazy(z.URL, time.Minute, slog.New(slog.DiscardHandler))
		opened = append(opened, backends.Zone{Name: z.Name, Bucket: bucket})
	}
	return opened
}
