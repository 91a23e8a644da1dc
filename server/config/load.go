package config

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"

	"github.com/walbridge/walbridge/internal/inputfile"
)

const (
	// maxTokens limits a file's keys, values and punctuation, because the time to parse and check them grows with their square. A file with
	// every key has about 200.
	maxTokens = 2000
	// maxErrors limits the errors that are reported, because each takes another pass over the file and the earlier errors.
	maxErrors = 20
)

// Load reads and validates a file, with overrides from the environment. The error has one line per invalid key, with
// its position and valid values. checkZone must validate a bucket URL without I/O.
func Load(path string, checkZone func(zoneURL string) error) (*Config, error) {
	b, err := inputfile.ReadText(path, inputfile.YAML)
	if err != nil {
		return nil, fmt.Errorf("configuration: %w", err)
	}
	return Parse(path, b, os.Environ(), checkZone)
}

// Parse is like [Load], but takes the file's content and the environment as arguments.
func Parse(path string, b []byte, environ []string, checkZone func(zoneURL string) error) (*Config, error) {
	tokens := lexer.Tokenize(string(b) + "\n") // The lexer drops a tag at the very end of its input.
	if i := slices.IndexFunc(tokens, isUnsupported); i >= 0 {
		pos := tokens[i].Position
		return nil, fmt.Errorf("%s:%d:%d: YAML tags, anchors and aliases are not supported; quote a value that starts with !, & or *",
			path, pos.Line, pos.Column)
	}
	if len(slices.DeleteFunc(slices.Clone(tokens), func(t *token.Token) bool { return t.Type == token.CommentType })) > maxTokens {
		return nil, fmt.Errorf("%s has far more keys and values than a daemon's configuration; check that it is the right file", path)
	}
	file, err := parser.ParseBytes(b, 0)
	if err != nil {
		return nil, explain(path, nil, err).error
	}
	if line := extraDocumentLine(tokens); line > 0 {
		return nil, fmt.Errorf("%s:%d: the file must have one YAML document; remove the preceding ---", path, line)
	}
	// The parser returns a directive, such as %YAML 1.2, as a document of its own.
	file.Docs = slices.DeleteFunc(file.Docs, func(d *ast.DocumentNode) bool {
		return d.Body != nil && d.Body.Type() == ast.DirectiveType
	})
	v := validator{path: path, file: file, checkURL: checkZone}
	c, err := v.decode()
	if err != nil {
		return nil, err
	}
	v.variables, err = c.applyEnvironment(environ)
	if err != nil {
		v.errs = append(v.errs, keyError{error: err})
	}
	if c.Quorum == 0 {
		c.Quorum = len(c.Zones)/2 + 1
	}
	c.foldCase()
	v.checkConfig(c)
	if err := v.err(); err != nil {
		return nil, err
	}
	return c, nil
}

// foldCase replaces each value that names one of a few choices with that choice, if they differ only in case.
func (c *Config) foldCase() {
	c.Log.Level = strings.ToLower(c.Log.Level)
	c.Log.Format = strings.ToLower(c.Log.Format)
	for _, address := range []*string{&c.Listen, &c.AdminListen} {
		if scheme, path, hasScheme := strings.Cut(*address, ":"); hasScheme && strings.EqualFold(scheme, "unix") {
			*address = "unix:" + path
		}
	}
	for _, z := range c.Zones {
		if strings.EqualFold(z.Name, c.LocalZone) {
			c.LocalZone = z.Name
		}
	}
}

// isUnsupported reports whether a token is a tag, an anchor or an alias. No key needs them. The YAML library ignores some
// tags and panics on others, and an alias can copy a secret to a key whose value errors show.
func isUnsupported(t *token.Token) bool {
	return t.Type == token.TagType || t.Type == token.AnchorType || t.Type == token.AliasType
}

// extraDocumentLine returns the first line with content after the first YAML document, or 0. It uses the lexer, because
// the parser drops everything after an empty document.
func extraDocumentLine(tokens token.Tokens) int {
	started := false // The first document has started.
	ended := false   // The first document has ended.
	directiveLine := 0
	for _, t := range tokens {
		switch {
		case t.Type == token.DirectiveType:
			directiveLine = t.Position.Line
			continue
		case t.Type == token.CommentType || t.Position.Line == directiveLine:
			continue
		case t.Type == token.DocumentHeaderType || t.Type == token.DocumentEndType:
			ended = started // A --- before any content starts the first document.
		case ended:
			return t.Position.Line
		}
		started = true
	}
	return 0
}

// Default returns the default values in [Keys]. Zones, Quorum and the identity are unset.
func Default() *Config {
	c := &Config{BrokerID: -1}
	if err := yaml.Unmarshal([]byte(defaults()), c); err != nil {
		panic(fmt.Sprintf("invalid default in Keys: %v", err))
	}
	return c
}

// decode unmarshals the file on top of the defaults. The YAML library stops at the first invalid value, so decode
// records the error, removes the key and retries in order to report all errors.
func (v *validator) decode() (*Config, error) {
	for {
		c := Default()
		if len(v.file.Docs) == 0 || v.file.Docs[0].Body == nil {
			return c, nil
		}
		err := yaml.NodeToValue(v.file.Docs[0].Body, c, yaml.Strict())
		if err == nil {
			return c, nil
		}
		keyErr := explain(v.path, v.file, err)
		v.errs = append(v.errs, keyErr)
		if len(v.errs) >= maxErrors || keyErr.node == nil || !removeKey(v.file, keyErr.node) {
			return nil, v.err()
		}
	}
}
