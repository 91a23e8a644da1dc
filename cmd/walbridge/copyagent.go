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
		Long:    `Copy-agent copies ` + agentJar + ` into DIR. The image walbridge-agent has no other program that could do it.`,
		Example: "  walbridge copy-agent /agent",
		Args:    exactArgs(1),
		RunE:    func(_ *cobra.Command, args []string) error { return copyAgent(agentJar, args[0]) },
	}
}

// copyAgent replaces an older jar by a rename: a broker that runs from it must not see half of the new one.
func copyAgent(jar, dir string) error {
	from, err := os.Open(jar)
	if err != nil {
		return fmt.Errorf("%w; the image walbridge-agent has it", err)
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
