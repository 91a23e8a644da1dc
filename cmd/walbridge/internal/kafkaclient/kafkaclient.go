// Package kafkaclient connects to Kafka like Kafka's own tools, with bootstrap servers and a client.properties.
package kafkaclient

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"

	"github.com/magiconair/properties"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// New returns a client, which connects with the first request. servers are host:port, separated by commas. file is a
// client.properties, or empty for a cluster without TLS and authentication.
func New(servers, file string) (*kgo.Client, error) {
	opts := []kgo.Opt{kgo.ClientID("walbridge")}
	var seeds []string
	for server := range strings.SplitSeq(servers, ",") {
		server = strings.TrimSpace(server)
		if _, port, err := net.SplitHostPort(server); err != nil || port == "" {
			return nil, fmt.Errorf("bootstrap server %q: must be host:port", server)
		}
		seeds = append(seeds, server)
	}
	if file != "" {
		p, err := load(file)
		if err != nil {
			return nil, err
		}
		security, err := p.security()
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		opts = append(opts, security...)
	}
	return kgo.NewClient(append(opts, kgo.SeedBrokers(seeds...))...)
}

// settings are the keys of a client.properties. Keys for producing and consuming are ignored.
type settings struct{ *properties.Properties }

func load(file string) (settings, error) {
	loader := properties.Loader{Encoding: properties.UTF8, DisableExpansion: true}
	p, err := loader.LoadFile(file)
	if err != nil {
		return settings{}, fmt.Errorf("%s: %w", file, err)
	}
	return settings{p}, nil
}

func (s settings) get(key string) string { return strings.TrimSpace(s.GetString(key, "")) }

// security returns the options for TLS and authentication.
func (s settings) security() (opts []kgo.Opt, err error) {
	protocols := []string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}
	protocol := strings.ToUpper(s.GetString("security.protocol", protocols[0]))
	if !slices.Contains(protocols, protocol) {
		return nil, fmt.Errorf("security.protocol=%s: must be one of %s", protocol, strings.Join(protocols, ", "))
	}
	if strings.HasSuffix(protocol, "SSL") {
		config, err := s.tls()
		if err != nil {
			return nil, err
		}
		opts = append(opts, kgo.DialTLSConfig(config))
	}
	if strings.HasPrefix(protocol, "SASL") {
		mechanism, err := s.sasl()
		if err != nil {
			return nil, err
		}
		opts = append(opts, kgo.SASL(mechanism))
	}
	return opts, nil
}

// jaasOption matches one option of a login module, such as username="alice".
var jaasOption = regexp.MustCompile(`(\w+)\s*=\s*(?:"((?:[^"\\]|\\.)*)"|([^\s";]+))`)

func (s settings) sasl() (sasl.Mechanism, error) {
	login := map[string]string{}
	for _, m := range jaasOption.FindAllStringSubmatch(s.get("sasl.jaas.config"), -1) {
		login[m[1]] = regexp.MustCompile(`\\(.)`).ReplaceAllString(m[2], "$1") + m[3]
	}
	user, password := login["username"], login["password"]
	var mechanism sasl.Mechanism
	switch name := s.GetString("sasl.mechanism", "GSSAPI"); name {
	case "PLAIN":
		mechanism = plain.Auth{User: user, Pass: password}.AsMechanism()
	case "SCRAM-SHA-256":
		mechanism = scram.Auth{User: user, Pass: password}.AsSha256Mechanism()
	case "SCRAM-SHA-512":
		mechanism = scram.Auth{User: user, Pass: password}.AsSha512Mechanism()
	case "OAUTHBEARER":
		return s.oauth(login)
	default:
		return nil, fmt.Errorf("sasl.mechanism=%s: must be PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER", name)
	}
	if user == "" || password == "" {
		return nil, errors.New(`sasl.jaas.config: must have username="…" and password="…"`)
	}
	return mechanism, nil
}

func (s settings) tls() (*tls.Config, error) {
	rootCAs, err := s.rootCAs()
	if err != nil {
		return nil, err
	}
	clientCerts, err := s.clientCerts()
	if err != nil {
		return nil, err
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: rootCAs, Certificates: clientCerts}
	if algorithm, set := s.Get("ssl.endpoint.identification.algorithm"); set && strings.TrimSpace(algorithm) == "" {
		skipHostnameVerification(config)
	}
	return config, nil
}
