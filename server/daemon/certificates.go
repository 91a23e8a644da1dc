package daemon

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"os"
	"sync"

	"google.golang.org/grpc/credentials"

	"github.com/walbridge/walbridge/server/config"
)

// certificates holds the TLS configuration of a TCP listener. It rereads the files for each connection and scrape.
type certificates struct {
	files  config.TLS
	logger *slog.Logger

	mu     sync.Mutex
	last   *tls.Config
	failed bool
}

func loadCertificates(files config.TLS, logger *slog.Logger) (*certificates, error) {
	loaded, err := LoadTLS(files)
	return &certificates{files: files, logger: logger, last: loaded}, err
}

// current returns the last valid configuration. The files can be inconsistent while they are being replaced.
func (c *certificates) current() *tls.Config {
	c.mu.Lock()
	defer c.mu.Unlock()
	loaded, err := LoadTLS(c.files)
	if err == nil {
		c.last = loaded
	} else if !c.failed {
		c.logger.Warn("cannot reload the TLS files; keeping the current certificate", "err", err)
	}
	c.failed = err != nil
	return c.last
}

func (c *certificates) leaf() *x509.Certificate { return c.current().Certificates[0].Leaf }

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

func (c *certificates) credentials() credentials.TransportCredentials {
	return credentials.NewTLS(&tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{"h2"},
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return c.current(), nil },
	})
}
