package kafkaclient

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"
)

const propertiesSpace = " \t\f"

var (
	lineBreak = regexp.MustCompile(`\r\n|\r|\n`)
	// propertyLine matches the key and the value of a logical line.
	propertyLine = regexp.MustCompile(`^((?:\\.|[^\\=: \t\f])*)[ \t\f]*[=:]?[ \t\f]*(.*)$`)
	// propertyEscape matches consecutive \uXXXX together, because they may be surrogate pairs.
	propertyEscape = regexp.MustCompile(`(?:\\u[[:xdigit:]]{4})+|\\.`)
)

// parseProperties implements java.util.Properties.load. Errors contain no values.
//
// github.com/magiconair/properties differs from Java: it truncates a value that is continued with CRLF, corrupts
// surrogate pairs, and rejects an empty key and a backslash at the end of the file.
func parseProperties(text string) (map[string]string, error) {
	properties, logical := map[string]string{}, ""
	for i, line := range append(lineBreak.Split(text, -1), "") { // The empty line ends a trailing continuation.
		line = strings.TrimLeft(line, propertiesSpace)
		if logical == "" && (line == "" || line[0] == '#' || line[0] == '!') {
			continue
		}
		if backslashes := len(line) - len(strings.TrimRight(line, `\`)); backslashes%2 == 1 {
			logical += line[:len(line)-1]
			continue
		}
		match := propertyLine.FindStringSubmatch(logical + line)
		key, isValidKey := unescapeProperty(match[1])
		value, isValidValue := unescapeProperty(match[2])
		if !isValidKey || !isValidValue {
			return nil, fmt.Errorf(`line %d: \u must be followed by four hex digits; write a backslash as \\`, i+1)
		}
		properties[key], logical = value, ""
	}
	return properties, nil
}

func unescapeProperty(text string) (unescaped string, ok bool) {
	ok = true
	unescaped = propertyEscape.ReplaceAllStringFunc(text, func(escape string) string {
		if escape[1] != 'u' {
			return cmp.Or(map[byte]string{'t': "\t", 'n': "\n", 'f': "\f", 'r': "\r"}[escape[1]], escape[1:])
		}
		var units []uint16
		for _, digits := range strings.Split(escape, `\u`)[1:] {
			unit, err := strconv.ParseUint(digits, 16, 16)
			units, ok = append(units, uint16(unit)), ok && err == nil
		}
		return string(utf16.Decode(units))
	})
	return unescaped, ok
}
