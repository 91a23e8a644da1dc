// Command walbridge is the daemon and its command-line tools.
//
// Each subcommand has a file with its name, which defines its flags and help, validates them, and calls a package in
// internal, report or server. flags.go, help.go, identity.go and metrics.go have what several subcommands share.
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
	_ "golang.org/x/crypto/x509roots/fallback"

	"github.com/walbridge/walbridge/internal/usage"
)

// Exit codes are a stable interface. The systemd unit and the agent depend on them.
const (
	exitOK      = 0
	exitFailed  = 1
	exitUsage   = 2
	exitCorrupt = 3
)

// exitError is an error with a specific exit code.
type exitError struct {
	code int
	error
}

func (e exitError) Unwrap() error { return e.error }

// errReported makes a command exit with exitFailed and no message, because its output already describes the failure.
var errReported = errors.New("failed")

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
		Short: "Cut Kafka's cross-AZ bill, and back up its topics",
		Long: `Walbridge implements KIP-1176, replication through object storage, on stock
Apache Kafka. An agent in each broker and a daemon beside it add three features:

  relay     Followers read new records from a bucket, not from another zone.
  selector  Consumers read from a replica in their zone, without client.rack.
  backup    Records go to a quorum of buckets, and come back after an accident.

To cut the cross-AZ bill, take these steps. You can undo each one.

1. See the bill: run walbridge savings. It needs nothing on the brokers.
2. Keep consumers in their zone: load the agent, and set
   walbridge.selector.enable=true.
3. Relay replication: run walbridge serve, set
   remote.log.wal.storage.system.enable=true, and list the topics in
   walbridge.relay.topics.

Exit codes: 0 success, 1 failure, 2 invalid usage or configuration, 3 corrupt or
missing data.`,
		Example: `  walbridge savings --bootstrap-server broker-1:9092
  walbridge status --cluster --bootstrap-server broker-1:9092`,
		Version:       buildVersion(),
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	rejectUnknownSubcommands(root)
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		// Cobra parses the flags first, but a flag after an unknown subcommand is not the mistake.
		if cmd.HasSubCommands() && cmd.Flags().NArg() > 0 {
			return unknownCommandError(cmd, cmd.Flags().Arg(0))
		}
		return usage.Wrap(err)
	})
	useShortFlagUsages(root)
	addGroup(root, "Run the relay and the backup:", serveCommand(), statusCommand(), doctorCommand(), backupCommand(), trialCommand(),
		configCommand())
	addGroup(root, "See the bill, and map clients to zones:", savingsCommand(), exporterCommand(), zonesCommand(), syncZonesCommand())
	root.AddCommand(copyAgentCommand(), versionCommand(), manCommand(root))
	return root
}

func init() {
	cobra.EnableCommandSorting = false // The help lists the commands in the order in which an operator needs them.
}

// addGroup adds subcommands that the help lists under a title.
func addGroup(parent *cobra.Command, title string, commands ...*cobra.Command) {
	parent.AddGroup(&cobra.Group{ID: title, Title: title})
	for _, cmd := range commands {
		cmd.GroupID = title
		parent.AddCommand(cmd)
	}
}

// run executes a command line and returns its exit code.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	root := rootCommand()
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	err := checkRepeatedFlags(root, args)
	if err == nil {
		err = root.ExecuteContext(ctx)
	}
	if err != nil && !errors.Is(err, errReported) {
		fmt.Fprintln(stderr, "walbridge:", err)
	}
	return exitCode(err)
}

// exitCode returns the exit code for a command's error, which may be nil.
func exitCode(err error) int {
	if err == nil {
		return exitOK
	}
	if exit, hasCode := errors.AsType[exitError](err); hasCode {
		return exit.code
	}
	if usage.IsError(err) {
		return exitUsage
	}
	return exitFailed
}

// exactArgs is cobra.ExactArgs with the exit code for usage errors.
func exactArgs(n int) cobra.PositionalArgs {
	check := cobra.ExactArgs(n)
	return func(c *cobra.Command, args []string) error {
		if err := check(c, args); err != nil {
			return usage.Errorf("%w\nUsage: %s", err, c.UseLine())
		}
		return nil
	}
}

// rejectUnknownSubcommands makes an unknown subcommand a usage error. By default, Cobra prints the help and succeeds.
func rejectUnknownSubcommands(cmd *cobra.Command) {
	cmd.Args = func(_ *cobra.Command, args []string) error {
		if len(args) > 0 {
			return unknownCommandError(cmd, args[0])
		}
		return nil
	}
	cmd.RunE = func(*cobra.Command, []string) error { return cmd.Help() }
}

// unknownCommandError names the full command if the operator has only omitted its parent, as in `walbridge restore`.
func unknownCommandError(cmd *cobra.Command, name string) error {
	for _, parent := range cmd.Commands() {
		for _, nested := range parent.Commands() {
			if nested.Name() == name {
				return usage.Errorf("unknown command %q; did you mean %s?", name, nested.CommandPath())
			}
		}
	}
	return usage.Errorf("unknown command %q; see %s --help", name, cmd.CommandPath())
}
