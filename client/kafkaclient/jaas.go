package kafkaclient

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/walbridge/walbridge/internal/inputfile"
)

// JAAS is Java's format for login credentials. A Kafka client reads it either from the key sasl.jaas.config, which
// holds one login module, or from a file with named sections:
//
//	KafkaClient {
//	  org.apache.kafka.common.security.plain.PlainLoginModule required username="alice" password="secret";
//	};

const (
	jaasConfigKey = "sasl.jaas.config"
	// jaasFileProperty is the Java system property that names the JAAS file.
	jaasFileProperty = "java.security.auth.login.config"
)

// loginModule is an entry of a JAAS configuration.
type loginModule struct {
	class   string
	options map[string]string
}

// loginConfig is the JAAS configuration of a client.
type loginConfig struct {
	// modules has at least one element.
	modules []loginModule
	// origin names the key or the file that the modules come from, for error messages.
	origin string
}

// loginConfig returns the module in sasl.jaas.config, or else the modules in the JAAS file.
func (s *settings) loginConfig() (loginConfig, error) {
	inline := s.get(jaasConfigKey)
	// With -Dproperty==path, the JDK ignores its default files. The path may also be a file: URL.
	file := strings.TrimPrefix(s.system[jaasFileProperty], "=")
	file = strings.TrimPrefix(file, "file:")

	config := loginConfig{origin: jaasConfigKey}
	var err error
	switch {
	case inline != "":
		config.modules, err = parseInlineJAAS(inline)
	case file != "":
		config.origin = "JAAS file " + file
		config.modules, err = readJAASFile(file, s.system)
	default:
		err = errors.New("must be set, unless KAFKA_OPTS has -D" + jaasFileProperty)
	}
	if err != nil {
		return loginConfig{}, fmt.Errorf("%s: %w", config.origin, err)
	}
	return config, nil
}

// parseInlineJAAS parses the value of sasl.jaas.config.
func parseInlineJAAS(text string) ([]loginModule, error) {
	p := newJAASParser(text)
	modules, err := p.parseModules()
	if err != nil {
		return nil, err
	}
	if len(modules) != 1 || len(p.tokens) > 0 {
		return nil, errors.New("must contain exactly one login module")
	}
	return modules, nil
}

// systemProperty matches ${name}, a reference to a Java system property.
var systemProperty = regexp.MustCompile(`\$\{[^}]*\}`)

// readJAASFile returns the modules of the KafkaClient section, with ${name} replaced by system properties.
func readJAASFile(file string, system map[string]string) ([]loginModule, error) {
	content, err := inputfile.Read(file, inputfile.Settings)
	if err != nil {
		return nil, err
	}
	modules, err := newJAASParser(string(content)).findSection("KafkaClient")
	if err != nil {
		return nil, err
	}
	for _, module := range modules {
		for name, value := range module.options {
			expanded, isComplete := expandSystemProperties(value, system)
			if !isComplete {
				return nil, fmt.Errorf("option %s: system properties outside KAFKA_OPTS are not supported", name)
			}
			module.options[name] = expanded
		}
	}
	return modules, nil
}

// expandSystemProperties replaces each ${name} in text. isComplete is false if a property is not defined.
func expandSystemProperties(text string, system map[string]string) (expanded string, isComplete bool) {
	isComplete = true
	expanded = systemProperty.ReplaceAllStringFunc(text, func(reference string) string {
		name := reference[len("${") : len(reference)-len("}")]
		value, isDefined := system[name]
		if !isDefined {
			isComplete = false
		}
		return value
	})
	return expanded, isComplete
}

var (
	// jaasToken matches one token, or text to skip. It follows java.io.StreamTokenizer, as Kafka and the JDK configure
	// that class.
	jaasToken = regexp.MustCompile(`(?s)` + strings.Join([]string{
		`[\x00-\x20]+`,             // whitespace
		`/\*.*?(?:\*/|$)`,          // a block comment
		`/[^\r\n]*`,                // a line comment, which needs only one slash
		`"((?:\\.|[^"\\\r\n])*)"?`, // group 1: a string in double quotes, which a line break also ends
		`'((?:\\.|[^'\\\r\n])*)'?`, // group 2: a string in single quotes
		`([A-Za-z_$*\x{a0}-\x{10ffff}][\w$*.\-\x{a0}-\x{10ffff}]*)`, // group 3: a word
		`(.)`, // group 4: a symbol
	}, "|"))
	// jaasEscape matches a backslash with either an octal number or one character.
	jaasEscape = regexp.MustCompile(`(?s)\\(?:[0-3][0-7]{2}|[0-7]{1,2}|.)`)
	// jaasControls maps the letter after a backslash to its control character.
	jaasControls = map[byte]string{'a': "\a", 'b': "\b", 'f': "\f", 'n': "\n", 'r': "\r", 't': "\t", 'v': "\v"}
	// controlFlags are the words that may follow a login module's class.
	controlFlags = []string{"required", "requisite", "sufficient", "optional"}
)

// token is a word, the content of a quoted string, or a symbol such as a semicolon.
type token struct {
	text     string
	isSymbol bool
}

// jaasParser parses a JAAS configuration. Its errors never quote a token, because a misplaced quote can make a part of
// a password look like a name.
type jaasParser struct {
	// tokens holds the tokens that have not been consumed.
	tokens []token
}

func newJAASParser(text string) *jaasParser {
	var p jaasParser
	for _, groups := range jaasToken.FindAllStringSubmatch(text, -1) {
		first := groups[0][0]
		word := groups[3]
		symbol := groups[4]
		switch {
		case first == '"' || first == '\'':
			content := groups[1] + groups[2] // At most one of the groups has matched.
			p.tokens = append(p.tokens, token{text: jaasEscape.ReplaceAllStringFunc(content, unescapeJAAS)})
		case word != "":
			p.tokens = append(p.tokens, token{text: word})
		case symbol != "":
			p.tokens = append(p.tokens, token{text: symbol, isSymbol: true})
		}
	}
	return &p
}

// unescapeJAAS decodes a match of jaasEscape.
func unescapeJAAS(escape string) string {
	if code, err := strconv.ParseUint(escape[1:], 8, 8); err == nil {
		return string(rune(code))
	}
	return unescapeCharacter(escape, jaasControls)
}

// acceptText consumes the next token if it is a word or a quoted string, and reports whether it was.
func (p *jaasParser) acceptText() (string, bool) {
	if len(p.tokens) == 0 || p.tokens[0].isSymbol {
		return "", false
	}
	text := p.tokens[0].text
	p.tokens = p.tokens[1:]
	return text, true
}

// acceptSymbol consumes the next token if it is the symbol, and reports whether it was.
func (p *jaasParser) acceptSymbol(symbol string) bool {
	if len(p.tokens) == 0 || p.tokens[0] != (token{text: symbol, isSymbol: true}) {
		return false
	}
	p.tokens = p.tokens[1:]
	return true
}

// parseModules parses any number of login modules, each of the form `class flag name=value ...;`.
func (p *jaasParser) parseModules() ([]loginModule, error) {
	var modules []loginModule
	for {
		class, hasClass := p.acceptText()
		if !hasClass {
			return modules, nil
		}
		flag, _ := p.acceptText()
		if !slices.Contains(controlFlags, strings.ToLower(flag)) {
			return nil, errors.New("the login module must be followed by required, requisite, sufficient or optional")
		}
		options, err := p.parseOptions()
		if err != nil {
			return nil, err
		}
		modules = append(modules, loginModule{class: class, options: options})
	}
}

// parseOptions parses a login module's options, and the semicolon after them.
func (p *jaasParser) parseOptions() (map[string]string, error) {
	options := map[string]string{}
	for position := 1; !p.acceptSymbol(";"); position++ {
		if len(p.tokens) == 0 {
			return nil, errors.New("the login module must end with a semicolon")
		}
		name, hasName := p.acceptText()
		hasEquals := p.acceptSymbol("=")
		value, hasValue := p.acceptText()
		if !hasName || !hasEquals || !hasValue {
			return nil, fmt.Errorf(`option %d of the login module must have the form name="value"`, position)
		}
		options[name] = value
	}
	return options, nil
}

// findSection parses sections of the form `name { modules };`, and returns the modules of the first section that has
// the wanted name and is not empty.
func (p *jaasParser) findSection(wanted string) ([]loginModule, error) {
	errSyntax := errors.New(`each section must have the form "name { login modules };"`)
	for len(p.tokens) > 0 {
		name, _ := p.acceptText()
		if !p.acceptSymbol("{") {
			return nil, errSyntax
		}
		modules, err := p.parseModules()
		if err != nil {
			return nil, err
		}
		if !p.acceptSymbol("}") || !p.acceptSymbol(";") {
			return nil, errSyntax
		}
		if name == wanted && len(modules) > 0 {
			return modules, nil
		}
	}
	return nil, fmt.Errorf("has no %s section", wanted)
}
