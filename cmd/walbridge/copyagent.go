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

// copyAgent copies the jar into dir. It replaces an existing jar atomically, because a running broker may have that
// file open.
func copyAgent(jar, dir string) error {
	source, err := os.Open(jar)
	if err != nil {
		return fmt.Errorf("%w; run this command in the walbridge-agent image", err)
	}
	defer source.Close()
	temporary, err := os.CreateTemp(dir, ".walbridge-agent-*")
	if err != nil {
		return err
	}
	defer os.Remove(temporary.Name()) // This has no effect after the rename.

	_, copyErr := io.Copy(temporary, source)
	chmodErr := temporary.Chmod(0o644) // The broker runs as another user.
	closeErr := temporary.Close()
	if err := errors.Join(copyErr, chmodErr, closeErr); err != nil {
		return err
	}
	return os.Rename(temporary.Name(), filepath.Join(dir, filepath.Base(jar)))
}
