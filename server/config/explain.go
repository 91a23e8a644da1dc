package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"

	"github.com/walbridge/walbridge/backends"
)

// explain adds position, key and valid values to an error of the YAML library. It omits source lines, because
// they may contain secrets.
func explain(path string, file *ast.File, err error) keyError {
	var found yaml.Error
	if !errors.As(err, &found) || found.GetToken() == nil {
		return keyError{error: fmt.Errorf("%s: %w", path, err)}
	}
	pos := found.GetToken().Position
	m := keyError{line: pos.Line, column: pos.Column}
	text := found.GetMessage()
	if file == nil {
		text += ": must be YAML, indented with spaces; put the keys of a section such as combine: on the lines below it"
	} else if m.node = find(file, pos); m.node != nil {
		m.at = m.node.GetPath()
		text = describeError(m.node, found)
	}
	m.error = fmt.Errorf("%s:%d:%d: %s", path, pos.Line, pos.Column, text)
	return m
}

func describeError(at *ast.MappingValueNode, found yaml.Error) string {
	_, isSyntax := errors.AsType[*yaml.SyntaxError](found)
	name := strings.TrimPrefix(at.GetPath(), "$.")
	if _, ok := errors.AsType[*yaml.UnknownFieldError](found); ok {
		i := strings.LastIndexByte(name, '.')
		return fmt.Sprintf("%s: %q: unknown key; valid keys are %s", name, displayValue(at),
			strings.Join(keysIn(name[:i+1]), ", "))
	}
	k, ok := key(at.GetPath())
	switch {
	case !ok:
		return fmt.Sprintf("%s: %q: must be a section with the keys %s", name, displayValue(at),
			strings.Join(keysIn(name+"."), ", "))
	case isSyntax: // The message already has the value.
		return fmt.Sprintf("%s: %s; must be %s", name, found.GetMessage(), k.Valid)
	}
	return fmt.Sprintf("%s: %q: must be %s", name, displayValue(at), k.Valid)
}

// displayValue returns a key's value, with secrets masked. The name of an unknown key can mark it as a secret.
func displayValue(at *ast.MappingValueNode) string {
	if k, ok := key(at.GetPath()); ok && k.Secret {
		return "(secret)"
	}
	value, _, _ := strings.Cut(at.Value.String(), "\n")
	_, value, _ = strings.Cut(backends.Redact(at.Key.String()+"="+strings.Trim(value, `"'`)), "=")
	return value
}

// keysIn returns the names of the keys below a prefix such as "combine."; the empty prefix is the top level.
func keysIn(prefix string) (names []string) {
	prefix = listIndex.ReplaceAllString(prefix, "[]")
	for _, k := range Keys {
		if rest, ok := strings.CutPrefix(k.Path, prefix); ok {
			name, _, _ := strings.Cut(rest, ".")
			if name = strings.TrimSuffix(name, "[]"); !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return names
}

// nodes returns all nodes of a kind, which must have the Go type N, parents first.
func nodes[N ast.Node](file *ast.File, kind ast.NodeType) (found []N) {
	for _, d := range file.Docs {
		if d.Body != nil {
			for _, n := range ast.Filter(kind, d.Body) {
				found = append(found, n.(N))
			}
		}
	}
	return found
}

// find returns the innermost key at pos, or the one whose value or list item starts there.
func find(file *ast.File, pos *token.Position) (found *ast.MappingValueNode) {
	isAtPos := func(n ast.Node) bool {
		t := n.GetToken()
		return t != nil && t.Position.Line == pos.Line && t.Position.Column == pos.Column
	}
	for _, m := range nodes[*ast.MappingValueNode](file, ast.MappingValueType) {
		list, _ := m.Value.(*ast.SequenceNode)
		if isAtPos(m.Key) || isAtPos(m.Value) || list != nil && slices.ContainsFunc(list.Values, isAtPos) {
			found = m
		}
	}
	return found
}

// remove removes a key and its value from the file, and reports whether it was there.
func remove(file *ast.File, key *ast.MappingValueNode) bool {
	for _, m := range nodes[*ast.MappingNode](file, ast.MappingType) {
		if i := slices.Index(m.Values, key); i >= 0 {
			m.Values = slices.Delete(m.Values, i, i+1)
			return true
		}
	}
	return false
}
