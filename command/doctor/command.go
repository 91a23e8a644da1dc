package doctor

import (
	"context"
	"errors"
	"io"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/internal/console"
	"github.com/walbridge/walbridge/internal/usage"
	"github.com/walbridge/walbridge/server/config"
)

// ErrProblems indicates that the checks have found problems, and that the output already has their summary.
var ErrProblems = errors.New("found problems")

// Command implements `walbridge doctor`.
type Command struct {
	// JSON selects JSON instead of text on Stdout.
	JSON bool
	// IsVerbose adds the checks that passed or were skipped to the text.
	IsVerbose      bool
	Stdout, Stderr io.Writer
}

// Run performs all checks, and prints the findings. It fails if any of them is a problem.
func (c Command) Run(ctx context.Context, configuration *config.Config, opts Options) error {
	setStage, stopProgress := console.ShowStages(c.Stderr)
	opts.Progress = setStage
	findings := Run(ctx, configuration, opts)
	stopProgress()

	if err := c.print(findings); err != nil {
		return err
	}
	switch {
	case CountProblems(findings) == 0:
		return nil
	case c.JSON: // The JSON output has no summary.
		return errors.New(Summarize(findings))
	default:
		return ErrProblems
	}
}

// ReportInvalidConfig prints the error in a configuration file as a finding, and returns a usage error.
func (c Command) ReportInvalidConfig(path string, err error) error {
	finding := backends.Finding{
		Verdict: backends.Problem,
		Check:   "configuration",
		Detail:  err.Error(),
		Remedy:  "correct the file; see walbridge config reference",
	}
	return errors.Join(usage.Errorf("%s is not valid", path), c.print([]backends.Finding{finding}))
}

func (c Command) print(findings []backends.Finding) error {
	if c.JSON {
		return console.PrintJSON(c.Stdout, findings)
	}
	return WriteText(c.Stdout, findings, c.IsVerbose)
}
