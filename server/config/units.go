package config

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
)

// Duration is a time.Duration in Go's notation: 10ms, 2s, 1h30m. A number without a unit is an error.
// So is a unit in capitals, because 6M could mean months.
type Duration time.Duration

// UnmarshalYAML implements yaml.NodeUnmarshaler.
func (d *Duration) UnmarshalYAML(node ast.Node) error {
	text := node.GetToken().Value
	v, err := time.ParseDuration(text)
	if err != nil || v < 0 {
		return syntaxError(node, "%q is not a duration: write a number and a unit, such as 10ms, 2s or 1h", text)
	}
	*d = Duration(v)
	return nil
}

func (d Duration) String() string { return time.Duration(d).String() }

// Bytes is a size: a number with the unit B, KiB, MiB or GiB, in any case.
type Bytes int64

// byteUnits lists the units, largest first. B must be last, because it is a suffix of the other names.
var byteUnits = []struct {
	name string
	size int64
}{{"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}, {"B", 1}}

// UnmarshalYAML implements yaml.NodeUnmarshaler.
func (b *Bytes) UnmarshalYAML(node ast.Node) error {
	if err := b.parse(node.GetToken().Value); err != nil {
		return syntaxError(node, "%v", err)
	}
	return nil
}

func (b *Bytes) parse(text string) error {
	for _, u := range byteUnits {
		number, ok := strings.CutSuffix(strings.ToLower(text), strings.ToLower(u.name))
		if !ok {
			continue
		}
		n, err := strconv.ParseInt(strings.TrimSpace(number), 10, 64)
		if err != nil || n < 0 || n > math.MaxInt64/u.size {
			break
		}
		*b = Bytes(n * u.size)
		return nil
	}
	return fmt.Errorf("%q is not a size: write a whole number and one of B, KiB, MiB, GiB, such as 64MiB", text)
}

// String formats the size in the largest unit that divides it.
func (b Bytes) String() string {
	for _, u := range byteUnits {
		if b != 0 && int64(b)%u.size == 0 {
			return strconv.FormatInt(int64(b)/u.size, 10) + u.name
		}
	}
	return strconv.FormatInt(int64(b), 10) + "B"
}

func syntaxError(node ast.Node, format string, args ...any) error {
	return &yaml.SyntaxError{Message: fmt.Sprintf(format, args...), Token: node.GetToken()}
}

// Mode is a file mode in octal.
type Mode uint32

// UnmarshalYAML reads the scalar as text, so that 0660 and "0660" are the same.
func (m *Mode) UnmarshalYAML(node ast.Node) error {
	text := node.GetToken().Value
	v, err := strconv.ParseUint(text, 8, 32)
	if err != nil {
		return syntaxError(node, "%q is not a file mode: write octal digits, such as \"0660\"", text)
	}
	*m = Mode(v)
	return nil
}

func (m Mode) String() string { return fmt.Sprintf("%04o", uint32(m)) }
