package kafkaclient

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/text/encoding/charmap"
)

// settings are the keys of a client.properties. Variables are resolved on lookup, so unused keys cannot fail.
type settings struct {
	values map[string]string
	// system holds the Java system properties in $KAFKA_OPTS.
	system map[string]string
	// err is the first failure to resolve a variable. It takes precedence over the errors that it causes.
	err error
}

func loadSettings(file, kafkaOpts string) (*settings, error) {
	content, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	// Kafka's tools read this file as ISO 8859-1, even if it is valid UTF-8.
	if content, err = charmap.ISO8859_1.NewDecoder().Bytes(content); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	s := &settings{system: map[string]string{}}
	if s.values, err = parseProperties(string(content)); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	for _, option := range strings.Fields(kafkaOpts) {
		if property, ok := strings.CutPrefix(option, "-D"); ok {
			key, value, _ := strings.Cut(property, "=")
			s.system[key] = value
		}
	}
	return s, nil
}

// variable matches ${provider:[path:]key} (KIP-297).
var variable = regexp.MustCompile(`\$\{([^}:]*):(?:([^}:]*):)?([^}]*)\}`)

// get returns a key's value with variables resolved and whitespace trimmed, or "" if it is not set.
func (s *settings) get(key string) string {
	return trim(variable.ReplaceAllStringFunc(s.values[key], func(reference string) string {
		match := variable.FindStringSubmatch(reference)
		// Any other text of this form may be a literal password. Kafka also leaves it unchanged.
		if !s.hasProvider(match[1]) && !slices.Contains([]string{"file", "dir", "directory", "env"}, match[1]) {
			return reference
		}
		value, err := s.resolve(match[1], match[2], match[3])
		if err != nil {
			s.err = cmp.Or(s.err, fmt.Errorf("%s: %s: %w", key, reference, err))
		}
		return value
	}))
}

func (s *settings) hasProvider(name string) bool {
	return slices.Contains(splitList(s.values["config.providers"]), name)
}

// resolve implements Kafka's three config providers. If a variable is undefined, Kafka uses its reference as the value,
// which the broker then rejects as a wrong password; resolve returns an error instead.
func (s *settings) resolve(provider, path, key string) (string, error) {
	const providers = "org.apache.kafka.common.config.provider."
	prefix := "config.providers." + provider
	class := trim(s.values[prefix+".class"])
	if !s.hasProvider(provider) || class == "" {
		return "", fmt.Errorf("add %s to config.providers, and set %s.class", provider, prefix)
	}
	switch class {
	case providers + "EnvVarConfigProvider":
		return resolveEnv(path, key, cmp.Or(s.values[prefix+".param.allowlist.pattern"], ".*"))
	case providers + "FileConfigProvider":
		content, err := readAllowedFile(path, s.values[prefix+".param.allowed.paths"])
		if err != nil {
			return "", err
		}
		properties, err := parseProperties(content) // UTF-8, unlike client.properties
		if value, ok := properties[key]; ok || err != nil {
			return value, err
		}
		return "", errors.New("the file has no such key")
	case providers + "DirectoryConfigProvider":
		return readAllowedFile(filepath.Join(path, key), s.values[prefix+".param.allowed.paths"])
	}
	return "", fmt.Errorf("config provider %s is not supported; "+
		"use Kafka's FileConfigProvider, DirectoryConfigProvider or EnvVarConfigProvider", class)
}

func resolveEnv(path, name, allowlist string) (string, error) {
	allowed, err := regexp.Compile("^(?:" + allowlist + ")$")
	value, isSet := os.LookupEnv(name)
	switch {
	case err != nil:
		return "", fmt.Errorf("this allowlist.pattern is not supported: %w", err)
	case path != "":
		return "", errors.New("EnvVarConfigProvider takes no path")
	case !allowed.MatchString(name):
		return "", errors.New("the name does not match the provider's allowlist.pattern")
	case !isSet:
		return "", errors.New("the environment variable is not set")
	}
	return value, nil
}

// readAllowedFile reads a file that is, or is below, one of the comma-separated allowedPaths, if there are any.
func readAllowedFile(path, allowedPaths string) (string, error) {
	contains := func(allowed string) bool {
		relative, err := filepath.Rel(allowed, path)
		return err == nil && filepath.IsLocal(relative)
	}
	if allowed := splitList(allowedPaths); len(allowed) > 0 && !slices.ContainsFunc(allowed, contains) {
		return "", errors.New("the path is outside the provider's allowed.paths")
	}
	content, err := os.ReadFile(path)
	return string(content), err
}

// requireBuiltin returns an error if key names a Java class other than the given ones, which this package implements.
func (s *settings) requireBuiltin(key string, classes ...string) error {
	if class := s.get(key); class != "" && !slices.Contains(classes, class) {
		return fmt.Errorf("%s=%s is not supported, because walbridge cannot load Java classes", key, class)
	}
	return nil
}

// trim is Java's String.trim, which Kafka applies to all values, including passwords.
func trim(text string) string { return strings.TrimFunc(text, func(r rune) bool { return r <= ' ' }) }

// splitList returns the non-empty elements of a comma-separated list.
func splitList(list string) (elements []string) {
	for element := range strings.SplitSeq(list, ",") {
		if element = trim(element); element != "" {
			elements = append(elements, element)
		}
	}
	return elements
}
