package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
)

func copyAgentCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "copy-agent DIR",
		Short:   "Copy the agent's jar into a directory, for an init container",
		Long:    "Copy " + agentJar + " into DIR. The walbridge-agent image has no shell or cp.",
		Example: "  walbridge copy-agent /agent",
		Args:    exactArgs(1),
		RunE:    func(_ *cobra.Command, args []string) error { return copyAgent(agentJar, args[0]) },
	}
}

// copyAgent replaces the jar atomically, because a running broker may have the old one open.
func copyAgent(jar, dir string) error {
	from, err := os.Open(jar)
	if err != nil {
		return fmt.Errorf("%w; run this command in the walbridge-agent image", err)
	}
	defer from.Close()
	to, err := os.CreateTemp(dir, ".walbridge-agent-*")
	if err != nil {
		return err
	}
	defer os.Remove(to.Name())
	_, err = io.Copy(to, from)
	if err := errors.Join(err, to.Chmod(0o644), to.Close()); err != nil {
		return err
	}
	return os.Rename(to.Name(), filepath.Join(dir, filepath.Base(jar)))
}
