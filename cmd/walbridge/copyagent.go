package main

import (
	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/command/agentjar"
)

func copyAgentCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "copy-agent DIR",
		Short:   "Copy the agent's jar into a directory, for an init container",
		Long:    "Copy " + agentJar + " into DIR. The walbridge-agent image has no shell or cp.",
		Example: "  walbridge copy-agent /agent",
		Args:    exactArgs(1),
		RunE:    func(_ *cobra.Command, args []string) error { return agentjar.Copy(agentJar, args[0]) },
	}
}
