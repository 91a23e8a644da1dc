// Command testselect finds the Go and Java unit tests that a pattern of `go test -run` selects, for tools/suites. In
// Java, the pattern's first level matches the simple name of a class, and its second level a method. The command fails if
// an alternative of the pattern matches no test.
//
//	testselect 'TestTally|LedgerTest/counts'
//
// It runs in the root of the repository, and prints one line for each value of a [selection]: a key, a space and the value.
package main

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/walbridge/walbridge/tools/internal/gotests"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: testselect PATTERN")
		os.Exit(2)
	}
	if err := run(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(pattern string) error {
	goTests, err := gotests.List(".")
	if err != nil {
		return err
	}
	classes, err := listClasses(os.DirFS("."))
	if err != nil {
		return err
	}
	selected, err := selectTests(pattern, goTests, classes)
	for key, values := range selected {
		for _, value := range values {
			fmt.Println(key, value)
		}
	}
	return err
}

// selection has these keys:
//
//   - pattern: the alternatives that match Go tests.
//   - package: the packages of those tests.
//   - surefire and failsafe: the Java tests of each Maven plugin, as Class or Class#method.
//   - module: the Maven modules of those tests.
type selection map[string][]string

func (s selection) add(key, value string) {
	if !slices.Contains(s[key], value) {
		s[key] = append(s[key], value)
	}
}

func selectTests(pattern string, goTests []gotests.Test, classes []class) (selection, error) {
	if _, err := regexp.Compile(pattern); err != nil {
		return nil, fmt.Errorf("RUN=%s: %w", pattern, err)
	}
	selected := selection{}
	for _, alternative := range gotests.Split(pattern, '|') {
		isMatched := false
		// The names of Go's subtests are known only at run time, when testgate checks them.
		topLevel := gotests.Split(alternative, '/')[0]
		for _, test := range goTests {
			if gotests.Matches(topLevel, test.Name) {
				isMatched = true
				selected.add("pattern", alternative)
				selected.add("package", test.Package)
			}
		}
		for _, c := range classes {
			for _, test := range c.match(alternative) {
				isMatched = true
				selected.add(c.plugin(), test)
				selected.add("module", c.module)
			}
		}
		if !isMatched {
			return nil, fmt.Errorf("RUN=%s matches no Go unit test, and no Java test as Class or Class/method; "+
				"tests with real brokers need make test-integration or make test-release", alternative)
		}
	}
	return selected, nil
}

// class is a Java test class.
type class struct {
	// module is a value for `mvn -pl`.
	module  string
	name    string
	methods []string
}

// match returns the class or those of its methods that a pattern without alternatives selects, in Maven's syntax.
func (c class) match(pattern string) []string {
	if gotests.Matches(pattern, c.name) {
		return []string{c.name}
	}
	var tests []string
	for _, method := range c.methods {
		if gotests.Matches(pattern, c.name+"/"+method) {
			tests = append(tests, c.name+"#"+method)
		}
	}
	return tests
}

func (c class) plugin() string {
	if strings.HasSuffix(c.name, "IT") {
		return "failsafe"
	}
	return "surefire"
}

var testMethod = regexp.MustCompile(`(?s)@(?:Parameterized|Repeated)?Test\b.*?\bvoid (\w+)\(`)

// listClasses returns the test classes of all Maven modules. The artifact of the directory NAME is walbridge-NAME.
func listClasses(repository fs.FS) ([]class, error) {
	topLevel, _ := fs.Glob(repository, "*/src/test/java") // Glob fails only for a malformed pattern.
	nested, _ := fs.Glob(repository, "*/*/src/test/java")
	var classes []class
	for _, dir := range slices.Concat(topLevel, nested) {
		module := ":walbridge-" + path.Base(strings.TrimSuffix(dir, "/src/test/java"))
		err := fs.WalkDir(repository, dir, func(file string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(file, "Test.java") && !strings.HasSuffix(file, "IT.java") {
				return err
			}
			source, err := fs.ReadFile(repository, file)
			c := class{module: module, name: strings.TrimSuffix(path.Base(file), ".java")}
			for _, match := range testMethod.FindAllSubmatch(source, -1) {
				c.methods = append(c.methods, string(match[1]))
			}
			classes = append(classes, c)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return classes, nil
}
