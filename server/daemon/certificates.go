package daemon

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"sync/atomic"

	"google.golang.org/grpc/credentials"

	"github.com/walbridge/walbridge/server/config"
)

// certificates holds the reloadable TLS configuration. A reload affects only new connections.
type certificates struct {
	files   config.TLS
	current atomic.Pointer[tls.Config]
}

func loadCertificates(files config.TLS) (*certificates, error) {
	c := &certificates{files: files}
	return c, c.reload()
}

// reload rereads the files. On error, the current configuration stays in effect.
func (c *certificates) reload() error {
	loaded, err := LoadTLS(c.files)
	if err == nil {
		c.current.Store(loaded)
	}
	return err
}

// LoadTLS reads the PEM files and returns a TLS 1.3 server configuration that requires client certificates.
func LoadTLS(files config.TLS) (*tls.Config, error) {
	pair, err := tls.LoadX509KeyPair(files.Certificate, files.Key)
	if err != nil {
		return nil, fmt.Errorf("tls.certificate, tls.key: %w", err)
	}
	pem, err := os.ReadFile(files.CA)
	if err != nil {
		return nil, fmt.Errorf("tls.ca: %w", err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("tls.ca: %s: contains no certificate", files.CA)
	}
	return &tls.Config{
		Certificates: []tls.Certificate{pair}, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert,
		MinVersion: tls.VersionTLS13, NextProtos: []string{"h2"},
		// A session ticket would admit clients whose certificate the current tls.ca no longer trusts.
		SessionTicketsDisabled: true,
	}, nil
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
