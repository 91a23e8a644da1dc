package kafkaclient

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// loginModule is an entry of a JAAS configuration.
type loginModule struct {
	class   string
	options map[string]string
}

// loginModules returns the module in sasl.jaas.config, or else those in the JAAS file. source names their origin.
func (s *settings) loginModules() (modules []loginModule, source string, err error) {
	const key, property = "sasl.jaas.config", "java.security.auth.login.config"
	if config := s.get(key); config != "" {
		p := newJAASParser(config)
		if modules, err = p.modules(); err == nil && (len(modules) != 1 || len(p.tokens) > 0) {
			err = errors.New("must contain exactly one login module")
		}
		return modules, key, err
	}
	// A second equals sign makes the JDK ignore its default files.
	file := strings.TrimPrefix(strings.TrimPrefix(s.system[property], "="), "file:")
	if file == "" {
		return nil, key, errors.New("must be set, unless KAFKA_OPTS has -D" + property)
	}
	modules, err = readJAASFile(file, s.system)
	return modules, "JAAS file " + file, err
}

var systemProperty = regexp.MustCompile(`\$\{[^}]*\}`)

// readJAASFile returns the modules of the KafkaClient section, with ${name} replaced by system properties.
func readJAASFile(file string, system map[string]string) ([]loginModule, error) {
	content, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	modules, err := newJAASParser(string(content)).section("KafkaClient")
	for _, module := range modules {
		for name, value := range module.options {
			module.options[name] = systemProperty.ReplaceAllStringFunc(value, func(reference string) string {
				property, ok := system[reference[2:len(reference)-1]]
				if !ok {
					err = fmt.Errorf("option %s: system properties outside KAFKA_OPTS are not supported", name)
				}
				return property
			})
		}
	}
	return modules, err
}

var (
	// jaasToken follows java.io.StreamTokenizer, as Kafka and the JDK configure it. A single slash starts a comment,
	// and a line break ends a quoted string. The groups are: two kinds of quoted string, a word, and a symbol.
	jaasToken = regexp.MustCompile(`(?s)[\x00-\x20]+|/\*.*?(?:\*/|$)|/[^\r\n]*` +
		`|"((?:\\.|[^"\\\r\n])*)"?|'((?:\\.|[^'\\\r\n])*)'?` +
		`|([A-Za-z_$*\x{a0}-\x{10ffff}][\w$*.\-\x{a0}-\x{10ffff}]*)|(.)`)
	jaasEscape = regexp.MustCompile(`(?s)\\(?:[0-3][0-7]{2}|[0-7]{1,2}|.)`)
)

type token struct {
	text     string
	isSymbol bool
}

// jaasParser consumes tokens. Its errors quote no tokens, because misplaced quotes turn parts of passwords into names.
type jaasParser struct{ tokens []token }

func newJAASParser(text string) *jaasParser {
	var p jaasParser
	for _, match := range jaasToken.FindAllStringSubmatch(text, -1) {
		switch first := match[0][0]; {
		case first == '"' || first == '\'':
			p.tokens = append(p.tokens, token{text: jaasEscape.ReplaceAllStringFunc(match[1]+match[2], unescapeJAAS)})
		case match[3] != "" || match[4] != "":
			p.tokens = append(p.tokens, token{text: match[0], isSymbol: match[4] != ""})
		}
	}
	return &p
}

func unescapeJAAS(escape string) string {
	if code, err := strconv.ParseUint(escape[1:], 8, 8); err == nil {
		return string(rune(code))
	}
	controls := map[byte]string{'a': "\a", 'b': "\b", 'f': "\f", 'n': "\n", 'r': "\r", 't': "\t", 'v': "\v"}
	return cmp.Or(controls[escape[1]], escape[1:])
}

// text consumes the next token if it is a word or a quoted string.
func (p *jaasParser) text() (text string, ok bool) {
	if ok = len(p.tokens) > 0 && !p.tokens[0].isSymbol; ok {
		text, p.tokens = p.tokens[0].text, p.tokens[1:]
	}
	return text, ok
}

// accept consumes the next token if it is the symbol.
func (p *jaasParser) accept(symbol string) bool {
	ok := len(p.tokens) > 0 && p.tokens[0] == token{symbol, true}
	if ok {
		p.tokens = p.tokens[1:]
	}
	return ok
}

// modules parses any number of `class flag name=value...;`.
func (p *jaasParser) modules() (modules []loginModule, err error) {
	for class, ok := p.text(); ok; class, ok = p.text() {
		flag, _ := p.text()
		if !slices.Contains([]string{"required", "requisite", "sufficient", "optional"}, strings.ToLower(flag)) {
			return nil, errors.New("the login module must be followed by required, requisite, sufficient or optional")
		}
		module := loginModule{class, map[string]string{}}
		for n := 1; !p.accept(";"); n++ {
			if len(p.tokens) == 0 {
				return nil, errors.New("the login module must end with a semicolon")
			}
			name, hasName := p.text()
			hasEquals := p.accept("=")
			value, hasValue := p.text()
			if !hasName || !hasEquals || !hasValue {
				return nil, fmt.Errorf(`option %d of the login module must have the form name="value"`, n)
			}
			module.options[name] = value
		}
		modules = append(modules, module)
	}
	return modules, nil
}

// section parses a sequence of `name { modules };` up to the wanted one.
func (p *jaasParser) section(want string) ([]loginModule, error) {
	errSyntax := errors.New(`each section must have the form "name { login modules };"`)
	for len(p.tokens) > 0 {
		name, _ := p.text()
		if !p.accept("{") {
			return nil, errSyntax
		}
		modules, err := p.modules()
		if err != nil {
			return nil, err
		}
		if !p.accept("}") || !p.accept(";") {
			return nil, errSyntax
		}
		if name == want && len(modules) > 0 {
			return modules, nil
		}
	}
	return nil, fmt.Errorf("has no %s section", want)
}
