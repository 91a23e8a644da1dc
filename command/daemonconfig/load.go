package daemonconfig

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/walbridge/walbridge/backends/registry"
	"github.com/walbridge/walbridge/internal/console"
	"github.com/walbridge/walbridge/internal/human"
	"github.com/walbridge/walbridge/internal/usage"
	"github.com/walbridge/walbridge/server/config"
)

// Check validates a configuration file together with the price file that it names, and prints the result.
func Check(w io.Writer, path string, isJSON bool) error {
	c, err := Load(path)
	if err == nil {
		_, err = Prices(c)
	}
	if isJSON {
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

// Load reads and validates the daemon's configuration. Its errors are usage errors.
func Load(path string) (*config.Config, error) {
	c, err := config.Load(path, registry.Validate)
	if err != nil {
		return nil, usage.Wrap(err)
	}
	return c, nil
}
