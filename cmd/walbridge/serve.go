package main

import (
	"context"
	"errors"
	"io"
	"os"
	"runtime"
	"runtime/debug"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/registry"
	"github.com/walbridge/walbridge/command/daemonconfig"
	"github.com/walbridge/walbridge/internal/usage"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/daemon"
)

// hostOS is replaced in tests. The daemon authenticates its clients with SO_PEERCRED, which is specific to Linux.
var hostOS = runtime.GOOS

func serveCommand() *cobra.Command {
	var path string
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Run the daemon next to a broker",
		Long: `Run the daemon. It learns the cluster id, node id and rack from the first agent that connects. Backup
uploads are rejected until a quorum of buckets is available.

SIGTERM and SIGINT shut it down gracefully, waiting up to 20 seconds for in-flight requests.
SIGHUP reloads the configuration. If WALBRIDGE_STOP_AT_EOF is set, the daemon also shuts down when its
standard input is closed, and has a hard memory limit; the agent sets it for its child process.

Exit codes: 0 graceful shutdown, 1 failure or a new broker.rack (restart it), 2 invalid configuration.`,
		Example: "  walbridge serve --config /etc/walbridge/walbridge.yaml",
		Args:    exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if hostOS != "linux" {
				return usage.Errorf("the daemon requires Linux, and this is %s; run it on the broker's host", hostOS)
			}
			c, err := daemonconfig.Load(path)
			if err != nil {
				return err
			}
			// Abort on a panic. Go's default exit code, 2, equals exitUsage, after which systemd does not restart.
			debug.SetTraceback("crash")
			ctx := cmd.Context()
			env := daemonEnvironment(path)
			env.IsSupervised = os.Getenv("WALBRIDGE_STOP_AT_EOF") != ""
			if env.IsSupervised {
				ctx = untilEOF(ctx, cmd.InOrStdin())
			}
			err = daemon.Main(ctx, c, env)
			if errors.Is(err, daemon.ErrConfig) {
				return usage.Wrap(err)
			}
			return err
		},
	}
	addConfigFlag(cmd, &path)
	return cmd
}

func daemonEnvironment(configPath string) daemon.Environment {
	return daemon.Environment{
		Version: buildVersion(), Registry: prometheus.NewRegistry(),
		OpenBucket: registry.OpenLazy, LoadPrices: daemonconfig.Prices,
		LookupProxy: func(ctx context.Context, bucketURL string) string {
			location, _ := registry.Parse(bucketURL) // validated by config.Load
			return location.Proxy(ctx)
		},
		LookupRouteCheck: func(bucketURL string) backends.RouteCheck {
			location, _ := registry.Parse(bucketURL) // The URL was validated by config.Load.
			return location.RouteCheck()
		},
		ReloadConfig: func() (*config.Config, error) { return daemonconfig.Load(configPath) },
	}
}

// untilEOF returns a context that is canceled when r returns EOF or an error.
func untilEOF(ctx context.Context, r io.Reader) context.Context {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		_, _ = io.Copy(io.Discard, r)
	}()
	return ctx
}
