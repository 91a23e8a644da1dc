// Package kafkaclient connects to Kafka as Kafka's own tools do, with bootstrap servers and a client.properties file.
// An operator can therefore pass an existing file to --command-config.
//
// The package reimplements the parts of the Java client that interpret such a file: the properties format
// (properties.go), config providers (settings.go), TLS (tls.go and package keystore), and SASL (sasl.go, jaas.go,
// oauth.go and iam.go). TestClientProperties and TestMSK in integration/compat compare its behavior with that of Kafka's admin client.
package kafkaclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// probeTimeout is how long New waits for one of several bootstrap servers.
const probeTimeout = 2 * time.Second

// New returns a client. It does not fail if the servers are unreachable.
//
// servers is a comma-separated list of [listener://]host:port. file is the path of a client.properties, or empty for a
// cluster without TLS and authentication. New uses only the file's security settings, together with the JAAS file and
// the default truststore from $KAFKA_OPTS. If a setting is valid but this package does not implement it, the error
// contains "not supported".
func New(servers, file string, opts ...kgo.Opt) (*kgo.Client, error) {
	seeds, err := parseServers(servers)
	if err != nil {
		return nil, err
	}
	security, err := loadSecurityOptions(file)
	if err != nil {
		return nil, err
	}
	opts = append(opts, kgo.ClientID("walbridge"), kgo.SeedBrokers(seeds...))
	opts = append(opts, security...)
	client, err := kgo.NewClient(opts...)
	if err != nil {
		return nil, err
	}
	if len(seeds) > 1 {
		keepFastestSeed(client, seeds)
	}
	return client, nil
}

// loadSecurityOptions returns the options for TLS and authentication in a client.properties. file may be empty.
func loadSecurityOptions(file string) ([]kgo.Opt, error) {
	if file == "" {
		return nil, nil
	}
	s, err := loadSettings(file)
	if err != nil {
		return nil, err
	}
	opts, err := s.securityOptions()
	err = cmp.Or(s.variableErr, err)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return opts, nil
}

// keepFastestSeed makes the first server that responds the only seed. Otherwise the client would pick a seed at random,
// and spend a command's whole timeout on that seed if its zone is down.
func keepFastestSeed(client *kgo.Client, seeds []string) {
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	responded := make(chan string, len(seeds))
	for i, broker := range client.SeedBrokers() {
		go func() {
			if _, err := broker.Request(ctx, kmsg.NewPtrApiVersionsRequest()); err == nil {
				responded <- seeds[i]
			}
		}()
	}
	select {
	case seed := <-responded:
		_ = client.UpdateSeedBrokers(seed) // The client has parsed it before.
	case <-ctx.Done():
	}
}

// parseServers returns the host:port of each server in a comma-separated list.
func parseServers(servers string) ([]string, error) {
	var seeds []string
	for _, server := range splitList(servers) {
		_, address, hasListener := strings.Cut(server, "://") // Kafka ignores the listener's name too.
		if !hasListener {
			address = server
		}
		_, port, err := net.SplitHostPort(address)
		if err != nil || port == "" {
			return nil, fmt.Errorf("bootstrap server %q: must be host:port", server)
		}
		seeds = append(seeds, address)
	}
	if len(seeds) == 0 {
		return nil, errors.New("bootstrap servers: must be host:port, separated by commas")
	}
	return seeds, nil
}

// securityProtocol returns security.protocol in upper case, or its default.
func (s *settings) securityProtocol() string {
	return strings.ToUpper(cmp.Or(s.get("security.protocol"), "PLAINTEXT"))
}

// securityOptions returns the options for TLS and authentication that security.protocol requires.
func (s *settings) securityOptions() ([]kgo.Opt, error) {
	protocols := []string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}
	protocol := s.securityProtocol()
	if !slices.Contains(protocols, protocol) {
		return nil, fmt.Errorf("security.protocol=%s: must be one of %s", protocol, strings.Join(protocols, ", "))
	}
	var opts []kgo.Opt
	if strings.HasSuffix(protocol, "SSL") {
		if _, err := s.tlsClient(); err != nil {
			return nil, err
		}
		opts = append(opts, kgo.Dialer(s.dialTLS))
	}
	if strings.HasPrefix(protocol, "SASL") {
		mechanism, err := s.saslMechanism()
		if err != nil {
			return nil, err
		}
		opts = append(opts, kgo.SASL(mechanism))
	}
	return opts, nil
}
