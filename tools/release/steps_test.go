// Package release_test checks the release tier's makefiles against the repository.
package release_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/tools/internal/gotests"
)

const root = "../.."

// step is a target of steps.mk that runs Go tests by name.
type step struct {
	name     string
	packages []string
	// tests has the names of top-level tests.
	tests []string
}

func (s step) runs(test gotests.Test) bool {
	return slices.Contains(s.packages, test.Package) && slices.Contains(s.tests, test.Name)
}

func readSteps(t *testing.T) []step {
	t.Helper()
	makefile := strings.ReplaceAll(readFile(t, "tools/release/steps.mk"), "\\\n", " ")
	goStep := regexp.MustCompile(`(?m)^step-(\S+):.*\n\t\$\(call go-step,(.*),(.*)\)$`)
	var steps []step
	for _, match := range goStep.FindAllStringSubmatch(makefile, -1) {
		s := step{name: match[1], packages: strings.Fields(match[2])}
		for test := range strings.FieldsSeq(match[3]) {
			name, _, _ := strings.Cut(test, "/")
			s.tests = append(s.tests, name)
		}
		steps = append(steps, s)
	}
	require.NotEmpty(t, steps)
	return steps
}

// stepNames returns the names of all steps, including those that run no Go test.
func stepNames(t *testing.T) (names []string) {
	t.Helper()
	for _, target := range regexp.MustCompile(`(?m)^step-(\S+):`).FindAllStringSubmatch(readFile(t, "tools/release/steps.mk"), -1) {
		names = append(names, target[1])
	}
	require.NotEmpty(t, names)
	return names
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(root, path))
	require.NoError(t, err)
	return string(content)
}

func listTests(t *testing.T, tags ...string) []gotests.Test {
	t.Helper()
	tests, err := gotests.List(root, tags...)
	require.NoError(t, err)
	require.NotEmpty(t, tests)
	return tests
}

func TestEveryTaggedTestHasAStep(t *testing.T) {
	steps := readSteps(t)
	inCI := listTests(t, "integration")
	for _, test := range listTests(t, "integration", "release") {
		if slices.Contains(inCI, test) {
			continue
		}
		hasStep := slices.ContainsFunc(steps, func(s step) bool { return s.runs(test) })
		assert.True(t, hasStep, "no step runs %s of %s; add it to tools/release/steps.mk", test.Name, test.Package)
	}
}

func TestEveryStepIsInATier(t *testing.T) {
	makefile := readFile(t, "tools/release/steps.mk")
	for _, name := range stepNames(t) {
		assert.True(t, strings.Contains(makefile, "_STEPS += "+name+"\n"), "no tier runs the step %s", name)
	}
}

// The nightly workflow has a job for each step that its commands list, except those that it excludes with a comment.
func TestEveryStepHasAWorkflowOrAReason(t *testing.T) {
	workflow := readFile(t, ".github/workflows/nightly.yml")
	require.Contains(t, workflow, "step: ${{ fromJSON(needs.list.outputs.steps) }}")
	require.Contains(t, workflow, "make test-release STEP=${{ matrix.step }}")
	var listed []string
	for _, command := range regexp.MustCompile(`make release-steps( \w+=\w+)*`).FindAllString(workflow, -1) {
		output, err := checkout{root}.shell(command)
		require.NoError(t, err, output)
		listed = append(listed, strings.Fields(output)...)
	}
	for _, name := range stepNames(t) {
		assert.Contains(t, listed, name, "no workflow runs this step")
	}
	for _, exclusion := range regexp.MustCompile(`- \{?step: ([\w-]+)(.*)`).FindAllStringSubmatch(workflow, -1) {
		name, comment := exclusion[1], exclusion[2]
		assert.Contains(t, listed, name, "the excluded step does not exist")
		assert.Regexp(t, `# \S`, comment, "no workflow runs the step %s; state the reason beside its exclusion", name)
	}
}

func TestStepsNameExistingTests(t *testing.T) {
	tests := listTests(t, "integration", "release")
	for _, s := range readSteps(t) {
		for _, name := range s.tests {
			exists := slices.ContainsFunc(tests, func(test gotests.Test) bool { return test.Name == name && s.runs(test) })
			assert.True(t, exists, "step %s: %v has no test %s", s.name, s.packages, name)
		}
	}
}
