package main

import (
	"go/build"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The tests in this file check the real list of steps against the repository.
const thisRepository = repository("../..")

// goTest is a top-level test of the main module.
type goTest struct {
	pkg  string // such as ./integration/relay
	file string
	name string
}

var testFunction = regexp.MustCompile(`(?m)^func (Test\w+)\(\w+ \*testing\.T\)`)

func findTests(t *testing.T) []goTest {
	t.Helper()
	files, err := thisRepository.git("ls-files", "--cached", "--others", "--exclude-standard", "--", "*_test.go", ":!tools")
	require.NoError(t, err)
	var tests []goTest
	for file := range strings.FieldsSeq(files) {
		source, err := os.ReadFile(thisRepository.path(file))
		if os.IsNotExist(err) {
			continue // The deletion is not committed yet.
		}
		require.NoError(t, err)
		for _, match := range testFunction.FindAllSubmatch(source, -1) {
			tests = append(tests, goTest{pkg: "./" + filepath.Dir(file), file: file, name: string(match[1])})
		}
	}
	require.NotEmpty(t, tests)
	return tests
}

// isBuiltWith reports whether the test is compiled with these build tags.
func (g goTest) isBuiltWith(t *testing.T, tags ...string) bool {
	t.Helper()
	context := build.Default
	context.BuildTags = tags
	isBuilt, err := context.MatchFile(thisRepository.path(g.pkg), filepath.Base(g.file))
	require.NoError(t, err)
	return isBuilt
}

// isSelectedBy reports whether an entry of a step's Tests runs the test, or some of its subtests.
func (g goTest) isSelectedBy(t *testing.T, step Step, entry string) bool {
	t.Helper()
	name, _, _ := strings.Cut(entry, "/")
	return name == g.name && slices.Contains(step.Packages, g.pkg) && g.isBuiltWith(t, step.tags()...)
}

func TestEveryTaggedTestHasAStep(t *testing.T) {
	for _, test := range findTests(t) {
		var candidates []Step
		switch {
		case test.isBuiltWith(t, "integration"):
			continue
		case test.isBuiltWith(t, "integration", "release"):
			candidates = releaseSteps(steps)
		case test.isBuiltWith(t, "integration", "release", "nightly"):
			candidates = steps
		default:
			continue // It has another tag, such as race.
		}
		hasStep := slices.ContainsFunc(candidates, func(step Step) bool {
			return slices.ContainsFunc(step.Tests, func(entry string) bool { return test.isSelectedBy(t, step, entry) })
		})
		assert.True(t, hasStep, "no step runs %s of %s; add it to tools/release/steps.go", test.name, test.file)
	}
}

func TestStepsNameExistingTests(t *testing.T) {
	tests := findTests(t)
	for _, step := range steps {
		for _, entry := range step.Tests {
			exists := slices.ContainsFunc(tests, func(test goTest) bool { return test.isSelectedBy(t, step, entry) })
			assert.True(t, exists, "step %s: %v has no test %s", step.Name, step.Packages, entry)
		}
	}
}

func TestStepsAreWellFormed(t *testing.T) {
	seen := map[string]bool{}
	for _, step := range steps {
		t.Run(step.Name, func(t *testing.T) {
			assert.Regexp(t, `^[a-z0-9.-]+$`, step.Name)
			assert.False(t, seen[step.Name], "duplicate name")
			seen[step.Name] = true
			assert.NotEmpty(t, step.Summary)
			assert.Positive(t, step.Minutes)
			if !step.IsNightly {
				assert.LessOrEqual(t, step.Minutes, 10, "split the step")
			}
			assert.NotEqual(t, step.Command == nil, step.Packages == nil, "a step has either a command or packages")
			if step.Kafka != "" && step.Kafka != "mixed" {
				assert.DirExists(t, thisRepository.path("integration/harness/kafka", step.Kafka))
			}
			for _, target := range step.Needs {
				if name, isInstaller := strings.CutPrefix(target, "install-"); isInstaller {
					assert.FileExists(t, thisRepository.path("integration/harness", name, "install"))
				}
			}
		})
	}
}

// WALBRIDGE_WRITE=1 regenerates the table, and removes the results of steps that no longer exist.
func TestPageIsFresh(t *testing.T) {
	const remedy = "run: WALBRIDGE_WRITE=1 go test -C tools ./release"
	record, err := thisRepository.readRecord()
	require.NoError(t, err)
	current := Record{}
	for _, step := range releaseSteps(steps) {
		if result, ok := record[step.Name]; ok {
			current[step.Name] = result
		}
	}
	if os.Getenv("WALBRIDGE_WRITE") != "" {
		require.NoError(t, thisRepository.writeRecord(steps, current))
		return
	}
	require.Equal(t, current, record, "the record has unknown steps; "+remedy)
	page, err := os.ReadFile(thisRepository.path(pageFile))
	require.NoError(t, err)
	want, err := updatePage(string(page), steps, record)
	require.NoError(t, err)
	require.Equal(t, want, string(page), "the table is stale; "+remedy)
}

func TestPageNamesExistingTests(t *testing.T) {
	page, err := os.ReadFile(thisRepository.path(pageFile))
	require.NoError(t, err)
	tests := findTests(t)
	for _, match := range regexp.MustCompile("`(Test\\w+)`").FindAllStringSubmatch(string(page), -1) {
		name := match[1]
		if name == "TestGroupETL" || name == "TestTxnEtl" {
			continue // These are franz-go's.
		}
		exists := slices.ContainsFunc(tests, func(test goTest) bool { return test.name == name })
		assert.True(t, exists, "%s names %s, which does not exist", pageFile, name)
	}
}
