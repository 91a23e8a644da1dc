// Package agentjar installs the agent's jar from a container image that has no shell, for `walbridge copy-agent`.
package agentjar

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// Copy copies the jar into dir. It replaces an existing jar atomically, because a running broker may have that
// file open.
func Copy(jar, dir string) error {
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
