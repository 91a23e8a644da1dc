// Command walbridge is the daemon and its command-line tools.
//
// Each subcommand has a file with its name, which defines its flags and help, validates them, and prints the result.
// The logic is in the packages under internal and server. flags.go, identity.go, output.go, prices.go and warn.go hold
// what several subcommands share.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
	// Fall back to Mozilla's root CAs in container images without a system trust store.
	_ "golang.org/x/crypto/x509roots/fallback"
)

// Exit codes are a stable interface. The systemd unit and the agent depend on them.
const (
	exitOK      = 0
	exitFailed  = 1
	exitUsage   = 2
	exitCorrupt = 3
	exitFenced  = 4
)

// exitError is an error with a specific exit code.
type exitError struct {
	code int
	error
}

func (e exitError) Unwrap() error { return e.error }

// errReported makes a command exit with exitFailed and no message, because its output already describes the failure.
var errReported = errors.New("failed")

// usageErrorf returns an error about invalid arguments or an invalid configuration.
func usageErrorf(format string, args ...any) error {
	return exitError{exitUsage, fmt.Errorf(format, args...)}
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

// cancelOnHangup returns a context that is canceled if the terminal disconnects. A command can then delete its test
// objects, whereas SIGHUP would otherwise end the process at once. Under nohup, the signal stays ignored.
func cancelOnHangup(ctx context.Context) (context.Context, context.CancelFunc) {
	if signal.Ignored(syscall.SIGHUP) {
		return context.WithCancel(ctx)
	}
	return signal.NotifyContext(ctx, syscall.SIGHUP)
}

func rootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:   "walbridge",
		Short: "Show and cut Kafka's cross-AZ bill",
		Long: `Walbridge shows and reduces the cross-AZ cost of a stock Apache Kafka cluster; start with savings. An agent
in each broker counts the traffic, and directs consumers to a replica in their zone. A daemon next to it
lets followers read records from zonal buckets, and can back up topics to a quorum of buckets.

Exit codes: 0 success, 1 failure, 2 invalid usage or configuration, 3 corrupt or missing data,
4 fenced because the broker was restored on another host.`,
		Example: `  walbridge savings --bootstrap-server broker-1:9092
  walbridge status`,
		Version:       buildVersion(),
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	rejectUnknownSubcommands(root)
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return exitError{exitUsage, err} })
	root.AddCommand(
		serveCommand(), statusCommand(), doctorCommand(), trialCommand(),
		configCommand(), savingsCommand(), zonesCommand(), exporterCommand(),
		inspectCommand(), verifyCommand(), exportCommand(), failoverCommand(), restoreCommand(), gcCommand(),
		purgeCommand(), versionCommand(), copyAgentCommand(), manCommand(root),
	)
	return root
}

// run executes a command line and returns its exit code.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	root := rootCommand()
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	err := root.ExecuteContext(ctx)
	if err == nil {
		return exitOK
	}
	if !errors.Is(err, errReported) {
		fmt.Fprintln(stderr, "walbridge:", err)
	}
	if exit, hasCode := errors.AsType[exitError](err); hasCode {
		return exit.code
	}
	return exitFailed
}

// exactArgs is cobra.ExactArgs with the exit code for usage errors.
func exactArgs(n int) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if err := cobra.ExactArgs(n)(c, args); err != nil {
			return usageErrorf("%w\nUsage: %s", err, c.UseLine())
		}
		return nil
	}
}

// rejectUnknownSubcommands makes an unknown subcommand a usage error. By default, Cobra prints the help and succeeds.
func rejectUnknownSubcommands(cmd *cobra.Command) {
	cmd.Args = func(_ *cobra.Command, args []string) error {
		if len(args) > 0 {
			return usageErrorf("unknown command %q; see %s --help", args[0], cmd.CommandPath())
		}
		return nil
	}
	cmd.RunE = func(*cobra.Command, []string) error { return cmd.Help() }
}
