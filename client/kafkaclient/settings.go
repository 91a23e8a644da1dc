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

	"github.com/walbridge/walbridge/internal/inputfile"
)

// settings holds the keys of a client.properties. A value may contain variables, which config providers resolve
// (KIP-297). Variables are resolved on lookup, so that a key that this package does not use cannot cause an error.
type settings struct {
	file   string
	values map[string]string
	// system holds the Java system properties in $KAFKA_OPTS.
	system map[string]string
	// variableErr is the first failure to resolve a variable. Callers report it instead of their own error, which the
	// missing value has probably caused.
	variableErr error
}

func loadSettings(file string) (*settings, error) {
	content, err := inputfile.Read(file, inputfile.Settings)
	if err != nil {
		return nil, err
	}
	// Kafka's tools read this file as ISO 8859-1, even if it is valid UTF-8.
	text, err := charmap.ISO8859_1.NewDecoder().Bytes(content)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	values, err := ParseProperties(string(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return &settings{file: file, values: values, system: parseSystemProperties(os.Getenv("KAFKA_OPTS"))}, nil
}

// reload returns a copy of the settings with the file's current content. A pipe, as from <(command), can be read only once.
func (s *settings) reload() (*settings, error) {
	info, err := os.Stat(s.file)
	if err != nil || !info.Mode().IsRegular() {
		return &settings{file: s.file, values: s.values, system: s.system}, nil //nolint:nilerr // A temporary file may be gone.
	}
	return loadSettings(s.file)
}

// parseSystemProperties returns the -Dkey=value options among a JVM's options.
func parseSystemProperties(jvmOptions string) map[string]string {
	properties := map[string]string{}
	for _, option := range strings.Fields(jvmOptions) {
		property, isProperty := strings.CutPrefix(option, "-D")
		if isProperty {
			key, value, _ := strings.Cut(property, "=")
			properties[key] = value
		}
	}
	return properties
}

// variablePattern matches ${provider:key} and ${provider:path:key}. Its groups are the provider, the path and the key.
var variablePattern = regexp.MustCompile(`\$\{([^}:]*):(?:([^}:]*):)?([^}]*)\}`)

// commonProviders are the usual names of Kafka's config providers. A variable with such a name is an error if the
// provider is not configured.
var commonProviders = []string{"file", "dir", "directory", "env"}

// variable is a parsed match of variablePattern.
type variable struct {
	provider string
	path     string
	key      string
}

// get returns a key's value with variables resolved and whitespace trimmed, or "" if the key is not set. It records a
// failure in s.variableErr.
func (s *settings) get(key string) string {
	resolved := variablePattern.ReplaceAllStringFunc(s.values[key], func(reference string) string {
		groups := variablePattern.FindStringSubmatch(reference)
		v := variable{provider: groups[1], path: groups[2], key: groups[3]}
		if !s.hasProvider(v.provider) && !slices.Contains(commonProviders, v.provider) {
			return reference // The text may be part of a literal password. Kafka also leaves it unchanged.
		}
		value, err := s.resolve(v)
		if err != nil && s.variableErr == nil {
			s.variableErr = fmt.Errorf("%s: %s: %w", key, reference, err)
		}
		return value
	})
	return trim(resolved)
}

func (s *settings) hasProvider(name string) bool {
	return slices.Contains(splitList(s.values["config.providers"]), name)
}

// resolve implements Kafka's three config providers. It returns an error for an undefined variable. Kafka would use the
// variable's own text as the value, which the broker would then reject as a wrong password.
func (s *settings) resolve(v variable) (string, error) {
	const providerPackage = "org.apache.kafka.common.config.provider."
	prefix := "config.providers." + v.provider
	class := trim(s.values[prefix+".class"])
	if !s.hasProvider(v.provider) || class == "" {
		return "", fmt.Errorf("add %s to config.providers, and set %s.class", v.provider, prefix)
	}
	allowedPaths := s.values[prefix+".param.allowed.paths"]
	switch class {
	case providerPackage + "EnvVarConfigProvider":
		allowlist := cmp.Or(s.values[prefix+".param.allowlist.pattern"], ".*")
		return resolveEnv(v, allowlist)
	case providerPackage + "FileConfigProvider":
		return resolveFileKey(v, allowedPaths)
	case providerPackage + "DirectoryConfigProvider":
		return readAllowedFile(filepath.Join(v.path, v.key), allowedPaths)
	}
	return "", fmt.Errorf("config provider %s is not supported; "+
		"use Kafka's FileConfigProvider, DirectoryConfigProvider or EnvVarConfigProvider", class)
}

// resolveFileKey returns a key of a properties file. Unlike client.properties, Kafka reads that file as UTF-8.
func resolveFileKey(v variable, allowedPaths string) (string, error) {
	content, err := readAllowedFile(v.path, allowedPaths)
	if err != nil {
		return "", err
	}
	properties, err := ParseProperties(content)
	if err != nil {
		return "", err
	}
	value, isSet := properties[v.key]
	if !isSet {
		return "", errors.New("the file has no such key")
	}
	return value, nil
}

// resolveEnv returns an environment variable whose whole name matches the regular expression allowlist.
func resolveEnv(v variable, allowlist string) (string, error) {
	allowed, err := regexp.Compile("^(?:" + allowlist + ")$")
	value, isSet := os.LookupEnv(v.key)
	switch {
	case err != nil:
		return "", fmt.Errorf("this allowlist.pattern is not supported: %w", err)
	case v.path != "":
		return "", errors.New("EnvVarConfigProvider takes no path")
	case !allowed.MatchString(v.key):
		return "", errors.New("the name does not match the provider's allowlist.pattern")
	case !isSet:
		return "", errors.New("the environment variable is not set")
	}
	return value, nil
}

// readAllowedFile reads a file. If the comma-separated list allowedPaths is not empty, the file must be one of those
// paths, or be below one.
func readAllowedFile(path, allowedPaths string) (string, error) {
	containsFile := func(allowed string) bool {
		relative, err := filepath.Rel(allowed, path)
		return err == nil && filepath.IsLocal(relative)
	}
	allowed := splitList(allowedPaths)
	if len(allowed) > 0 && !slices.ContainsFunc(allowed, containsFile) {
		return "", errors.New("the path is outside the provider's allowed.paths")
	}
	content, err := inputfile.Read(path, inputfile.Settings)
	return string(content), err
}

// requireBuiltin returns an error if key is set to a Java class whose behavior this package does not implement.
// classes lists the implemented classes.
func (s *settings) requireBuiltin(key string, classes ...string) error {
	class := s.get(key)
	if class != "" && !slices.Contains(classes, class) {
		return fmt.Errorf("%s=%s is not supported, because walbridge cannot load Java classes", key, class)
	}
	return nil
}

// trim is Java's String.trim, which Kafka applies to all values, including passwords.
func trim(text string) string { return strings.TrimFunc(text, func(r rune) bool { return r <= ' ' }) }

// splitList returns the non-empty elements of a comma-separated list.
func splitList(list string) (elements []string) {
	for element := range strings.SplitSeq(list, ",") {
		element = trim(element)
		if element != "" {
			elements = append(elements, element)
		}
	}
	return elements
}
