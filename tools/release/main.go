// Command release runs the release tier of the tests. The tier is a list of named steps, in steps.go. The result of each
// step is kept in record.json, which is committed, so an interrupted run resumes where it stopped. The table in
// docs/reference/guarantees.md is generated from that record.
//
// Run it through make, which sets the environment of the tests. `release help` describes the commands.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strconv"
	"syscall"
)

const usage = `Runs the release tier of the tests, and records the result of each step.

Usage:
  release run     run the steps that have not passed, or one step   (make test-release)
  release list    list the steps and their recorded results         (make release-status)
  release waive   record why a step cannot pass on this machine     (make test-release STEP=name WAIVE=reason)
  release reset   empty the record, to begin a new release          (make release-reset)

Examples:
  make test-release
  make test-release STEP=restore SEED=1234
  make test-release STEP=recovery RUN=TestFence
  make test-release STEP=kubernetes WAIVE='the host has no cgroup v1'

Flags:
`

// options holds the flags of all commands.
type options struct {
	step        string
	reason      string
	output      string
	withNightly bool
	// seed is nil if each step gets a random seed.
	seed      *uint64
	overrides overrides
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err := execute(ctx, os.Args[1:], os.Stdout)
	stop()
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

func execute(ctx context.Context, args []string, stdout io.Writer) error {
	var o options
	flags := newFlagSet(&o)
	if len(args) == 0 || args[0] == "help" || args[0] == "-h" || args[0] == "--help" {
		flags.SetOutput(stdout)
		flags.Usage()
		return nil
	}
	if err := flags.Parse(args[1:]); err != nil {
		return err
	}
	if flags.NArg() > 0 {
		return fmt.Errorf("unexpected argument %q; select a step with --step", flags.Arg(0))
	}
	if o.output != "table" && o.output != "json" {
		return fmt.Errorf("--output %q: must be table or json", o.output)
	}
	repo, err := findRepository()
	if err != nil {
		return err
	}
	t := tier{repo: repo, steps: steps, stdout: stdout, progress: os.Stderr}
	switch args[0] {
	case "run":
		return t.run(ctx, o)
	case "list":
		return t.list(o)
	case "waive":
		return t.waive(o)
	case "reset":
		return t.reset()
	default:
		return fmt.Errorf("unknown command %q: must be run, list, waive or reset", args[0])
	}
}

func newFlagSet(o *options) *flag.FlagSet {
	flags := flag.NewFlagSet("release", flag.ContinueOnError)
	flags.Usage = func() {
		fmt.Fprint(flags.Output(), usage)
		flags.PrintDefaults()
	}
	flags.StringVar(&o.step, "step", "", "the `name` of the step to run or waive, even if it has passed")
	flags.StringVar(&o.reason, "reason", "", "why the step is waived")
	flags.StringVar(&o.output, "output", "table", "the `format` of the results: table or json")
	flags.BoolVar(&o.withNightly, "nightly", false, "also list the nightly steps, which no release waits for")
	flags.StringVar(&o.overrides.run, "run", "", "run only the tests that match this `pattern`; the result is not recorded")
	flags.StringVar(&o.overrides.kafka, "kafka", "", "use this Kafka `version`; the result is not recorded")
	flags.IntVar(&o.overrides.rounds, "rounds", 0, "run this many rounds of chaos; the result is not recorded")
	flags.Func("seed", "the `seed` of randomized tests (default: random)", func(value string) error {
		if value == "" {
			return nil
		}
		seed, err := strconv.ParseUint(value, 10, 64)
		if err != nil {
			return errors.New("must be an unsigned integer")
		}
		o.seed = &seed
		return nil
	})
	return flags
}
