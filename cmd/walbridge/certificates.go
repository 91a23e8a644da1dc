package main

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"sync/atomic"

	"google.golang.org/grpc/credentials"

	"github.com/walbridge/walbridge/server/config"
)

// certificates are the daemon's own certificate and the CA for its clients. Open connections keep the old ones after a
// reload.
type certificates struct {
	files   config.TLS
	current atomic.Pointer[tls.Config]
}

func loadCertificates(files config.TLS) (*certificates, error) {
	c := &certificates{files: files}
	return c, c.reload()
}

// reload reads the files again. If one is invalid, nothing changes.
func (c *certificates) reload() error {
	pair, err := tls.LoadX509KeyPair(c.files.Certificate, c.files.Key)
	if err != nil {
		return fmt.Errorf("tls.certificate, tls.key: %w", err)
	}
	pem, err := os.ReadFile(c.files.CA)
	if err != nil {
		return fmt.Errorf("tls.ca: %w", err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(pem) {
		return fmt.Errorf("tls.ca: %s: %w", c.files.CA, errors.New("contains no certificate"))
	}
	c.current.Store(&tls.Config{
		Certificates: []tls.Certificate{pair}, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert,
		MinVersion: tls.VersionTLS13, NextProtos: []string{"h2"},
		// A session ticket would admit clients whose certificate the current ca no longer trusts.
		SessionTicketsDisabled: true,
	})
	return nil
}

// relay returns the TLS configuration for connections between daemons, and to brokers.
func (c *certificates) relay() *tls.Config {
	current := c.current.Load().Clone()
	current.NextProtos, current.MinVersion = nil, tls.VersionTLS12 // Kafka on old JVMs does not support 1.3.
	return current
}

func (c *certificates) credentials() credentials.TransportCredentials {
	return credentials.NewTLS(&tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{"h2"},
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return c.current.Load(), nil },
	})
}
