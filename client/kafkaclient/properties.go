package kafkaclient

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"
)

// propertiesSpace holds the characters that count as whitespace in a properties file.
const propertiesSpace = " \t\f"

var (
	lineBreak = regexp.MustCompile(`\r\n|\r|\n`)
	// propertyLine matches a logical line, which is a line together with its continuations. Its groups are the key and
	// the value, both still escaped.
	propertyLine = regexp.MustCompile(`^((?:\\.|[^\\=: \t\f])*)[ \t\f]*[=:]?[ \t\f]*(.*)$`)
	// propertyEscape matches an escape sequence. Consecutive \uXXXX sequences are one match, because two of them may form
	// a surrogate pair.
	propertyEscape = regexp.MustCompile(`(?:\\u[[:xdigit:]]{4})+|\\.`)
)

// propertyControls maps the letter after a backslash to its control character.
var propertyControls = map[byte]string{'t': "\t", 'n': "\n", 'f': "\f", 'r': "\r"}

// ParseProperties implements java.util.Properties.load. Errors contain no values.
//
// github.com/magiconair/properties differs from Java: it truncates a value that is continued with CRLF, corrupts
// surrogate pairs, and rejects an empty key and a backslash at the end of the file.
func ParseProperties(text string) (map[string]string, error) {
	lines := lineBreak.Split(text, -1)
	lines = append(lines, "") // This line ends the continuation of a last line that ends in a backslash.

	properties := map[string]string{}
	var continued strings.Builder // the earlier lines of the current logical line
	for i, line := range lines {
		line = strings.TrimLeft(line, propertiesSpace)
		isBlankOrComment := line == "" || line[0] == '#' || line[0] == '!'
		if continued.Len() == 0 && isBlankOrComment {
			continue
		}
		trailingBackslashes := len(line) - len(strings.TrimRight(line, `\`))
		if trailingBackslashes%2 == 1 { // The last backslash is not escaped, so it continues the line.
			continued.WriteString(line[:len(line)-1])
			continue
		}

		groups := propertyLine.FindStringSubmatch(continued.String() + line)
		continued.Reset()
		key, isValidKey := unescapeProperty(groups[1])
		value, isValidValue := unescapeProperty(groups[2])
		if !isValidKey || !isValidValue {
			return nil, fmt.Errorf(`line %d: \u must be followed by four hex digits; write a backslash as \\`, i+1)
		}
		properties[key] = value
	}
	return properties, nil
}

// unescapeProperty replaces the escape sequences in a key or value. isValid is false if a \u lacks its digits.
func unescapeProperty(text string) (unescaped string, isValid bool) {
	isValid = true
	unescaped = propertyEscape.ReplaceAllStringFunc(text, func(escape string) string {
		if escape[1] != 'u' {
			return unescapeCharacter(escape, propertyControls)
		}
		var codeUnits []uint16
		for _, digits := range strings.Split(escape, `\u`)[1:] {
			unit, err := strconv.ParseUint(digits, 16, 16)
			if err != nil {
				isValid = false
			}
			codeUnits = append(codeUnits, uint16(unit))
		}
		return string(utf16.Decode(codeUnits))
	})
	return unescaped, isValid
}

// unescapeCharacter decodes a backslash and one character. A character that is not in controls stands for itself.
func unescapeCharacter(escape string, controls map[byte]string) string {
	if control, isControl := controls[escape[1]]; isControl {
		return control
	}
	return escape[1:]
}
