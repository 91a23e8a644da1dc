// Package topiclist reads and edits the broker properties that select topics, such as walbridge.relay.topics. Their
// values are comma-separated regular expressions, optionally in the brackets of kafka-configs.sh. The agent's TopicRules
// defines the syntax.
package topiclist

import (
	"regexp"
	"strings"
)

var (
	// inBrackets matches a whole list in brackets, and captures its content. The content may have character classes. A
	// list such as [ab],[cd] does not match, because its first and last bracket are not a pair.
	inBrackets = regexp.MustCompile(`^\[((?:[^\[\]]|\[[^\]]*\])*)\]$`)
	separator  = regexp.MustCompile(`\s*,\s*`)
)

// stripBrackets returns a list without its surrounding brackets and white space.
func stripBrackets(list string) string {
	content := inBrackets.ReplaceAllString(strings.TrimSpace(list), "$1")
	return strings.TrimSpace(content)
}

// Compile returns an expression that matches the whole names of the listed topics. It fails for Java syntax that RE2
// lacks, such as lookahead.
func Compile(list string) (*regexp.Regexp, error) {
	return compileWhole(separator.Split(stripBrackets(list), -1)...)
}

// CompileEach is like [Compile], but returns an expression for each pattern that is not empty.
func CompileEach(list string) (map[string]*regexp.Regexp, error) {
	compiled := map[string]*regexp.Regexp{}
	for _, pattern := range separator.Split(stripBrackets(list), -1) {
		expression, err := compileWhole(pattern)
		if err != nil {
			return nil, err
		}
		compiled[pattern] = expression
	}
	delete(compiled, "")
	return compiled, nil
}

func compileWhole(patterns ...string) (*regexp.Regexp, error) {
	alternatives := "(?:" + strings.Join(patterns, ")|(?:") + ")"
	return regexp.Compile("^(?:" + alternatives + ")$")
}

// Append adds topics to a list, and returns it in the brackets that kafka-configs.sh needs. It returns "" if the list
// has a character class, because that tool removes all brackets.
func Append(list string, topics ...string) string {
	var patterns []string
	for _, topic := range topics {
		patterns = append(patterns, regexp.QuoteMeta(topic))
	}
	return AppendPatterns(list, patterns...)
}

// AppendPatterns is like [Append] for regular expressions, which must contain neither commas nor brackets.
func AppendPatterns(list string, patterns ...string) string {
	list = stripBrackets(list)
	if strings.ContainsAny(list, "[]") {
		return ""
	}
	for _, pattern := range patterns {
		list += "," + pattern
	}
	return "[" + strings.TrimPrefix(list, ",") + "]"
}
