// Package shell formats text that an operator may paste into a POSIX shell. The text can contain names that Kafka's clients
// have chosen, so every line must be either a comment or a command with quoted arguments.
package shell

import (
	"strings"
	"unicode"
)

// Quote returns the text as one word of a command.
func Quote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

// Comment returns the text as a comment of one line. It replaces line breaks and other control characters with spaces.
func Comment(text string) string {
	return "# " + strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, text)
}
