package config

import (
	"fmt"
	"os"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/parser"
)

// Load reads and checks the file, and adds the secrets from the environment. The error has one line for each mistake,
// with file, line and column. checkZone validates a zone's URL without contacting the zone.
func Load(path string, checkZone func(zoneURL string) error) (*Config, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("configuration: %w", err)
	}
	return Parse(path, b, os.Environ(), checkZone)
}

// Parse is Load for a file's content and an environment.
func Parse(path string, b []byte, environ []string, checkZone func(zoneURL string) error) (*Config, error) {
	file, err := parser.ParseBytes(b, 0)
	if err != nil {
		return nil, explain(path, nil, err).error
	}
	ck := check{path: path, file: file, zone: checkZone}
	c, err := ck.decode()
	if err != nil {
		return nil, err
	}
	if err := c.fromEnvironment(environ); err != nil {
		ck.mistakes = append(ck.mistakes, mistake{error: err})
	}
	if c.Quorum == 0 {
		c.Quorum = len(c.Zones)/2 + 1
	}
	if c.LocalZone == "" && len(c.Zones) > 0 {
		c.LocalZone = c.Zones[0].Name
	}
	ck.config(c)
	if err := ck.err(); err != nil {
		return nil, err
	}
	return c, nil
}

// decode reads the file over the defaults. The YAML library stops at the first value that it cannot read. decode
// records that one, removes it from the file, and tries again.
func (ck *check) decode() (*Config, error) {
	for {
		c := Config{BrokerID: -1}
		if err := yaml.Unmarshal([]byte(defaults()), &c); err != nil {
			return nil, fmt.Errorf("the defaults: %w", err)
		}
		if len(ck.file.Docs) == 0 || ck.file.Docs[0].Body == nil {
			return &c, nil
		}
		err := yaml.NodeToValue(ck.file.Docs[0].Body, &c, yaml.Strict())
		if err == nil {
			return &c, nil
		}
		m := explain(ck.path, ck.file, err)
		ck.mistakes = append(ck.mistakes, m)
		if m.node == nil || !remove(ck.file, m.node) {
			return nil, ck.err()
		}
	}
}
