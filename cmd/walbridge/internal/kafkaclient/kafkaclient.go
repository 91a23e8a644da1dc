// Package kafkaclient connects to Kafka like Kafka's own tools, with bootstrap servers and a client.properties.
// TestClientProperties in integration/compat compares it with Kafka's admin client.
package kafkaclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// probeTimeout is how long New waits for one of several bootstrap servers.
const probeTimeout = 2 * time.Second

// New returns a client. servers are [listener://]host:port, separated by commas. It does not fail if they are unreachable.
// file is a client.properties, or empty for a cluster without TLS and authentication. Only its security settings are
// used, with the JAAS file and default truststore from $KAFKA_OPTS. A valid setting that this package does not
// implement is an error that contains "not supported".
func New(servers, file string, opts ...kgo.Opt) (*kgo.Client, error) {
	seeds, err := parseServers(servers)
	if err != nil {
		return nil, err
	}
	opts = append(opts, kgo.ClientID("walbridge"), kgo.SeedBrokers(seeds...))
	if file != "" {
		s, loadErr := loadSettings(file, os.Getenv("KAFKA_OPTS"))
		if loadErr != nil {
			return nil, loadErr
		}
		security, securityErr := s.security()
		if err = cmp.Or(s.err, securityErr); err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		opts = append(opts, security...)
	}
	client, err := kgo.NewClient(opts...)
	if err == nil && len(seeds) > 1 {
		keepFastestSeed(client, seeds)
	}
	return client, err
}

// keepFastestSeed makes the first server that responds the only seed. The client would pick one at random, and spend a
// command's whole timeout on it if its zone is down.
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

func parseServers(servers string) (seeds []string, err error) {
	for _, server := range splitList(servers) {
		address := server
		if _, after, found := strings.Cut(server, "://"); found {
			address = after // Kafka ignores the listener name.
		}
		if _, port, splitErr := net.SplitHostPort(address); splitErr != nil || port == "" {
			return nil, fmt.Errorf("bootstrap server %q: must be host:port", server)
		}
		seeds = append(seeds, address)
	}
	if len(seeds) == 0 {
		return nil, errors.New("bootstrap servers: must be host:port, separated by commas")
	}
	return seeds, nil
}

// security returns the options for TLS and authentication.
func (s *settings) security() ([]kgo.Opt, error) {
	protocols := []string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}
	protocol := strings.ToUpper(cmp.Or(s.get("security.protocol"), protocols[0]))
	if !slices.Contains(protocols, protocol) {
		return nil, fmt.Errorf("security.protocol=%s: must be one of %s", protocol, strings.Join(protocols, ", "))
	}
	var opts []kgo.Opt
	if strings.HasSuffix(protocol, "SSL") {
		client, err := s.tls()
		if err != nil {
			return nil, err
		}
		opts = append(opts, kgo.Dialer(client.dial))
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
