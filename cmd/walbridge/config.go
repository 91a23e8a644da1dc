package main

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/command/daemonconfig"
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
			return daemonconfig.Check(cmd.OutOrStdout(), args[0], output == "json")
		},
	}
	output.addFlag(cmd)
	return cmd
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
