package backends

import (
	"fmt"
	"strings"
)

// CheckName returns nil if name is a valid object name, or else an error that wraps ErrName. Every Bucket calls it, so that a
// name from outside, such as a cluster ID, cannot escape the bucket.
//
// A valid name has at most MaxName bytes, and consists of parts that are separated by slashes. A part is not empty, does not
// start with a dot, and has only the characters a-z, A-Z, 0-9, dot, underscore and hyphen.
func CheckName(name string) error {
	if name == "" {
		return fmt.Errorf("%w: it is empty", ErrName)
	}
	return CheckDir(name)
}

// CheckDir is CheckName for a directory, which may be empty.
func CheckDir(dir string) error {
	if dir == "" {
		return nil
	}
	if len(dir) > MaxName {
		return fmt.Errorf("%w: %d bytes, at most %d", ErrName, len(dir), MaxName)
	}
	for part := range strings.SplitSeq(dir, "/") {
		switch {
		case part == "":
			return fmt.Errorf("%w %q: empty part", ErrName, dir)
		case part[0] == '.':
			return fmt.Errorf("%w %q: part %q starts with a dot", ErrName, dir, part)
		}
		for _, c := range []byte(part) {
			if !isNameCharacter(c) {
				return fmt.Errorf("%w %q: character %q", ErrName, dir, c)
			}
		}
	}
	return nil
}

func isNameCharacter(c byte) bool {
	isLetter := 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z'
	isDigit := '0' <= c && c <= '9'
	return isLetter || isDigit || c == '.' || c == '_' || c == '-'
}
