package trial

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/command/doctor"
	"github.com/walbridge/walbridge/internal/console"
	"github.com/walbridge/walbridge/internal/human"
	"github.com/walbridge/walbridge/internal/usage"
	"github.com/walbridge/walbridge/server/config"
)

// Command implements `walbridge trial`.
type Command struct {
	// JSON selects JSON instead of text on Stdout.
	JSON           bool
	Stdout, Stderr io.Writer
}

// Run prints a trial's plan, runs it, and prints its report. It does not start if the estimated cost exceeds maxCost US dollars.
func (c Command) Run(ctx context.Context, t *Trial, maxCost float64) error {
	if t.EstimatedCost() > maxCost {
		return usage.Errorf("the estimated cost of $%.2f exceeds --max-cost %v; raise --max-cost, or lower --rate or --for",
			t.EstimatedCost(), maxCost)
	}
	if _, err := fmt.Fprintf(c.Stderr, "%sIf this process is killed, %s\n", t.Plan(), deleteRemedy(t.Dir())); err != nil {
		return err
	}

	setStage, stopProgress := console.ShowStages(c.Stderr)
	report, runErr := t.Run(ctx, Observer{
		OnStage: setStage,
		OnFinding: func(f backends.Finding) {
			if f.Verdict >= backends.Warning {
				console.PrintAboveProgress(c.Stderr, doctor.FormatFinding(f))
			}
		},
	})
	stopProgress()

	if report.ObjectsRemain {
		runErr = fmt.Errorf("%w\nThe objects are billed until you delete them: %s", runErr, deleteRemedy(t.Dir()))
	}
	return errors.Join(runErr, c.print(report))
}

func deleteRemedy(dir string) string {
	return "repeat this command with --delete " + dir
}

// print writes the report. With JSON output, a terminal also gets the text, because a trial takes too long to repeat.
func (c Command) print(report *Report) error {
	if !c.JSON {
		return report.WriteText(c.Stdout)
	}
	if err := console.PrintJSON(c.Stdout, report); err != nil {
		return err
	}
	if console.IsTerminal(c.Stderr) && !console.IsTerminal(c.Stdout) {
		return report.WriteText(c.Stderr)
	}
	return nil
}

// Delete deletes the objects in the directory of an earlier trial, and prints their number.
func (c Command) Delete(ctx context.Context, zones []config.Zone, dir string) error {
	stopProgress := console.ShowProgress(c.Stderr, func() string { return "deleting the objects in " + dir })
	deleted, err := Delete(ctx, zones, dir)
	stopProgress()
	if c.JSON {
		return errors.Join(err, console.PrintJSON(c.Stdout, map[string]any{"ok": err == nil, "deleted_objects": deleted}))
	}
	_, printErr := fmt.Fprintf(c.Stdout, "Deleted %s in %s.\n", human.Count(deleted, "object"), dir)
	return errors.Join(err, printErr)
}
