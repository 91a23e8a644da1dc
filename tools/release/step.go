package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Step is a part of the release tier that passes or fails as a whole. It runs either Go tests or a command.
type Step struct {
	Name string
	// Summary describes what the step checks, for the documentation.
	Summary string
	// Minutes is the expected duration on two cores with warm caches. It should not exceed ten, and is not a limit.
	Minutes int
	// IsNightly marks a step that no release waits for. Its results are not recorded.
	IsNightly bool
	// Needs lists the make targets that install or build the step's dependencies.
	Needs []string

	// Packages lists the Go packages to test, relative to the repository.
	Packages []string
	// Tests lists the tests to run. A name may be followed by a slash and a pattern for its subtests. If Tests is empty,
	// the step runs the packages' unit tests, which have no build tag, at their full size.
	Tests []string
	// Skip is a pattern for `go test -skip`.
	Skip string
	// Kafka is the Kafka version of the tests that do not choose their own. Default: the newest.
	Kafka string
	// Rounds is the number of rounds of the chaos tests. Default 1.
	Rounds int

	// Command runs instead of Go tests.
	Command []string
}

// overrides change a step for one run. The result of such a run does not show that the step passes, so it is not recorded.
type overrides struct {
	run    string
	kafka  string
	rounds int
}

func (o overrides) isSet() bool { return o != overrides{} }

// findStep returns the step with a name.
func findStep(all []Step, name string) (Step, error) {
	var names []string
	for _, step := range all {
		if step.Name == name {
			return step, nil
		}
		names = append(names, step.Name)
	}
	return Step{}, fmt.Errorf("unknown step %q; the steps are: %s", name, strings.Join(names, ", "))
}

// releaseSteps returns the steps that a release waits for.
func releaseSteps(all []Step) []Step {
	return slices.DeleteFunc(slices.Clone(all), func(step Step) bool { return step.IsNightly })
}

// plan returns the steps to run: the one that the options name, or else all release steps that are not done.
func plan(all []Step, record Record, o options) ([]Step, error) {
	if o.step == "" {
		if o.overrides.isSet() {
			return nil, errors.New("RUN, KAFKA and ROUNDS require STEP; `make release-status` lists the steps")
		}
		isDone := func(step Step) bool { return record[step.Name].isDone() }
		return slices.DeleteFunc(releaseSteps(all), isDone), nil
	}
	step, err := findStep(all, o.step)
	if err != nil {
		return nil, err
	}
	if step.Command != nil && o.overrides.isSet() {
		return nil, fmt.Errorf("RUN, KAFKA and ROUNDS do not apply to the step %s, which runs no Go tests", step.Name)
	}
	return []Step{step}, nil
}

// setupCommand returns the command that installs the step's dependencies, or nil if it has none.
func (s Step) setupCommand() []string {
	targets := s.Needs
	if s.Command == nil {
		targets = slices.Concat([]string{"test-tools"}, targets)
	}
	if len(targets) == 0 {
		return nil
	}
	return slices.Concat([]string{"make", "-s"}, targets)
}

// testCommand returns the command that runs the step's tests, in the step's environment.
func (s Step) testCommand() []string {
	if s.Command != nil {
		return s.Command
	}
	// The timeout only ends a test that hangs. It leaves room for a busy machine and for empty caches.
	timeout := fmt.Sprintf("%dm", 30+3*s.Minutes)
	command := []string{"tools/gotest", "release-" + s.Name, "-count=1", "-timeout", timeout}
	if len(s.Tests) > 0 {
		command = append(command, "-p", "1", "-tags", strings.Join(s.tags(), ","))
	}
	if s.Skip != "" {
		command = append(command, "-skip", s.Skip)
	}
	return append(command, s.Packages...)
}

// tags returns the build tags of a step that names its tests.
func (s Step) tags() []string {
	if s.IsNightly {
		return []string{"integration", "release", "nightly"}
	}
	return []string{"integration", "release"}
}

// runPattern returns the pattern for `go test -run`. It has one alternative for each test, because tools/testgate fails
// the step if an alternative matches nothing.
func (s Step) runPattern() string {
	var alternatives []string
	for _, test := range s.Tests {
		name, subtests, hasSubtests := strings.Cut(test, "/")
		pattern := "^" + name + "$"
		if hasSubtests {
			pattern += "/" + subtests
		}
		alternatives = append(alternatives, pattern)
	}
	return strings.Join(alternatives, "|")
}

// environment returns the variables that configure the step's tests.
func (s Step) environment(seed uint64, o overrides) []string {
	return []string{
		"WALBRIDGE_TIER=release",
		"WALBRIDGE_SEED=" + strconv.FormatUint(seed, 10),
		"WALBRIDGE_RUN=" + cmp.Or(o.run, s.runPattern()),
		"WALBRIDGE_KAFKA=" + cmp.Or(o.kafka, s.Kafka),
		"WALBRIDGE_ROUNDS=" + strconv.Itoa(cmp.Or(o.rounds, s.Rounds, 1)),
	}
}
