package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// tier implements the commands.
type tier struct {
	repo  repository
	steps []Step
	// stdout receives only the results, so that a program can parse them.
	stdout   io.Writer
	progress *os.File
}

func (t tier) list(o options) error {
	record, err := t.repo.readRecord()
	if err != nil {
		return err
	}
	list := t.steps
	if !o.withNightly {
		list = releaseSteps(t.steps)
	}
	if err := t.writeResults(o, list, record); err != nil {
		return err
	}
	fmt.Fprintln(t.progress, summarize(t.steps, record))
	return nil
}

func (t tier) writeResults(o options, list []Step, record Record) error {
	if o.output == "json" {
		return writeJSON(t.stdout, list, record)
	}
	return writeTable(t.stdout, list, record)
}

func (t tier) reset() error {
	lock, err := t.repo.lock()
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := t.repo.writeRecord(t.steps, Record{}); err != nil {
		return err
	}
	fmt.Fprintln(t.progress, summarize(t.steps, Record{}))
	return nil
}

func (t tier) waive(o options) error {
	if o.step == "" {
		return errors.New("a waiver needs a step")
	}
	step, err := findStep(releaseSteps(t.steps), o.step)
	if err != nil {
		return err
	}
	if strings.TrimSpace(o.reason) == "" {
		return errors.New("a waiver needs a reason")
	}
	lock, err := t.repo.lock()
	if err != nil {
		return err
	}
	defer lock.Close()
	current, err := t.repo.revision()
	if err != nil {
		return err
	}
	result := Result{Verdict: waived, Commit: current.commit, IsDirty: current.isDirty, Date: today(), Reason: o.reason}
	if err := t.store(step, result); err != nil {
		return err
	}
	return t.writeResults(o, []Step{step}, Record{step.Name: result})
}

func (t tier) store(step Step, result Result) error {
	record, err := t.repo.readRecord()
	if err != nil {
		return err
	}
	record[step.Name] = result
	return t.repo.writeRecord(t.steps, record)
}

// run runs the planned steps, and continues after one has failed.
func (t tier) run(ctx context.Context, o options) error {
	lock, err := t.repo.lock()
	if err != nil {
		return err
	}
	defer lock.Close()
	record, err := t.repo.readRecord()
	if err != nil {
		return err
	}
	planned, err := plan(t.steps, record, o)
	if err != nil {
		return err
	}
	listed := planned
	if o.step == "" {
		listed = releaseSteps(t.steps)
	}
	if o.step == "" && len(planned) > 0 {
		if err := writeTable(t.progress, listed, record); err != nil {
			return err
		}
		fmt.Fprintf(t.progress, "%s\n\n", summarize(t.steps, record))
	}

	var errs []error
	for i, step := range planned {
		if ctx.Err() != nil {
			break
		}
		label := fmt.Sprintf("[%d/%d] %s", i+1, len(planned), step.Name)
		result, err := t.runStep(ctx, step, label, o)
		if err != nil {
			return fmt.Errorf("step %s: %w", step.Name, err)
		}
		record[step.Name] = result
		if result.Verdict == failed {
			errs = append(errs, fmt.Errorf("step %s failed; see %s, and replay it by adding STEP=%[1]s SEED=%[3]s",
				step.Name, logFile(step), result.formatSeed()))
		}
	}
	if ctx.Err() != nil {
		errs = append(errs, errors.New("interrupted; run the same command to continue"))
	}
	errs = append(errs, t.writeResults(o, listed, record))
	if o.step == "" {
		fmt.Fprintln(t.progress, summarize(t.steps, record))
	}
	return errors.Join(errs...)
}

// runStep runs a step and records its result. A failure of the tests is a verdict, not an error.
func (t tier) runStep(ctx context.Context, step Step, label string, o options) (Result, error) {
	before, err := t.repo.revision()
	if err != nil {
		return Result{}, err
	}
	result := Result{Verdict: unfinished, Commit: before.commit, IsDirty: before.isDirty, Seed: o.seed, Date: today()}
	if result.Seed == nil {
		result.Seed = new(uint64(rand.Uint32())) // 32 bits are easier to copy from the table.
	}
	isRecorded := !step.IsNightly && !o.overrides.isSet()
	if isRecorded {
		if err := t.store(step, result); err != nil {
			return Result{}, err
		}
	} else {
		label += " (not recorded)"
	}
	if err := os.MkdirAll(t.repo.path(reportDir), 0o755); err != nil {
		return Result{}, err
	}
	log, err := os.Create(t.repo.path(logFile(step)))
	if err != nil {
		return Result{}, err
	}
	defer log.Close()

	fmt.Fprintf(t.progress, "%s: started with seed %s; about %d min; log in %s\n", label, result.formatSeed(), step.Minutes, logFile(step))
	hideClock := showClock(t.progress, label)
	duration, testErr := t.setUpAndTest(ctx, step, step.environment(*result.Seed, o.overrides), log)
	hideClock()
	if ctx.Err() != nil {
		fmt.Fprintf(t.progress, "%s: interrupted\n", label)
		return result, nil
	}

	after, err := t.repo.revision()
	if err != nil {
		return Result{}, err
	}
	result.IsDirty = before.isDirty || after != before
	result.Seconds = int(duration.Round(time.Second).Seconds())
	result.Verdict = passed
	if testErr != nil {
		result.Verdict = failed
		fmt.Fprintf(t.progress, "%s%v\n", readTail(log.Name()), testErr)
	}
	fmt.Fprintf(t.progress, "%s: %s in %s\n", label, result.Verdict, result.formatDuration())
	if !isRecorded {
		return result, nil
	}
	return result, t.store(step, result)
}

// setUpAndTest installs a step's dependencies and runs its tests. It returns the duration of the tests.
func (t tier) setUpAndTest(ctx context.Context, step Step, env []string, log *os.File) (time.Duration, error) {
	if setup := step.setupCommand(); setup != nil {
		if err := runCommand(ctx, string(t.repo), setup, nil, log); err != nil {
			return 0, fmt.Errorf("%s: %w", strings.Join(setup, " "), err)
		}
	}
	start := time.Now()
	err := runCommand(ctx, string(t.repo), step.testCommand(), env, log)
	return time.Since(start), err
}

// logFile returns the path of a step's output, relative to the repository.
func logFile(step Step) string { return filepath.Join(reportDir, "release-"+step.Name+".log") }

// readTail returns the last lines of a log, or the reason why it cannot be read.
func readTail(path string) string {
	const tailLines = 40
	content, err := os.ReadFile(path)
	if err != nil {
		return err.Error() + "\n"
	}
	lines := slices.Collect(strings.Lines(string(content)))
	return strings.Join(lines[max(0, len(lines)-tailLines):], "")
}

// showClock keeps a line with the elapsed time on a terminal, until the returned function is called. It writes nothing
// to a file or a pipe.
func showClock(out *os.File, label string) (hide func()) {
	info, err := out.Stat()
	if err != nil || info.Mode()&os.ModeCharDevice == 0 {
		return func() {}
	}
	const clearLine = "\r\x1b[2K"
	start := time.Now()
	done := make(chan struct{})
	var clock sync.WaitGroup
	clock.Go(func() {
		for {
			fmt.Fprintf(out, "%s%s: running for %v", clearLine, label, time.Since(start).Round(time.Second))
			select {
			case <-time.After(time.Second):
			case <-done:
				fmt.Fprint(out, clearLine)
				return
			}
		}
	})
	return func() {
		close(done)
		clock.Wait()
	}
}

func today() string { return time.Now().UTC().Format(time.DateOnly) }
