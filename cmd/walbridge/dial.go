package main

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"strings"
	"syscall"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/walbridge/walbridge/server/config"
)

// client connects a command to a daemon: over a unix socket, or over TCP with a client certificate.
type client struct {
	target, ca, cert, key string
}

func (c *client) tls() bool { return c.ca != "" || c.cert != "" || c.key != "" }

// dial returns a connection. The first call connects. Errors are usage errors.
func (c *client) dial() (*grpc.ClientConn, error) {
	creds, err := c.credentials()
	if err != nil {
		return nil, exitError{exitUsage, err}
	}
	target, err := c.address()
	if err != nil {
		return nil, exitError{exitUsage, err}
	}
	conn, err := grpc.NewClient(target, grpc.WithTransportCredentials(creds))
	if err != nil {
		return nil, usageErrorf("--target %q: %w", c.target, err)
	}
	return conn, nil
}

// address returns the target in gRPC's notation.
func (c *client) address() (string, error) {
	if path, ok := strings.CutPrefix(c.target, "unix:"); ok && strings.Trim(path, "/") != "" {
		if path = strings.TrimPrefix(path, "//"); len(path) > config.MaxSocketPath {
			return "", fmt.Errorf("--target %q: must be shorter: a socket's path has at most %d bytes, this one has %d",
				c.target, config.MaxSocketPath, len(path))
		}
		return c.target, nil
	}
	address := strings.TrimPrefix(strings.TrimPrefix(c.target, "tcp://"), "dns:///")
	if _, port, err := net.SplitHostPort(address); err != nil || port == "" {
		return "", fmt.Errorf("--target %q: must be unix:///path or tcp://host:port", c.target)
	}
	return "dns:///" + address, nil // What listen calls tcp, gRPC calls dns.
}

func (c *client) credentials() (credentials.TransportCredentials, error) {
	if !c.tls() {
		return insecure.NewCredentials(), nil
	}
	t := &tls.Config{MinVersion: tls.VersionTLS13}
	if (c.cert == "") != (c.key == "") {
		return nil, errors.New("--cert and --key go together")
	}
	if c.cert != "" {
		pair, err := tls.LoadX509KeyPair(c.cert, c.key)
		if err != nil {
			return nil, fmt.Errorf("--cert, --key: %w", err)
		}
		t.Certificates = []tls.Certificate{pair}
	}
	if c.ca != "" {
		pem, err := os.ReadFile(c.ca)
		if err != nil {
			return nil, fmt.Errorf("--cacert: %w", err)
		}
		t.RootCAs = x509.NewCertPool()
		if !t.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("--cacert %s: contains no certificate", c.ca)
		}
	}
	return credentials.NewTLS(t), nil
}

// explain converts the error of an RPC into a message for the operator.
func (c *client) explain(err error) error {
	if path, ok := strings.CutPrefix(c.target, "unix:"); ok && status.Code(err) == codes.Unavailable {
		// gRPC does not wrap the dial error, so dial again to get the errno.
		path = strings.TrimPrefix(path, "//")
		switch conn, dialErr := net.Dial("unix", path); {
		case dialErr == nil:
			_ = conn.Close()
		case errors.Is(dialErr, fs.ErrNotExist):
			return fmt.Errorf("the daemon is not running: no socket at %s", path)
		case errors.Is(dialErr, syscall.ECONNREFUSED):
			return fmt.Errorf("the daemon is not running: connection refused at %s", path)
		case errors.Is(dialErr, fs.ErrPermission):
			return fmt.Errorf("cannot connect to %s: permission denied; run as a member of socket.group", path)
		}
	}
	return fmt.Errorf("daemon at %s: %w%s", c.target, err, c.hint(err))
}

// hint returns advice for the error of a call. gRPC has no code for these cases, so the text decides: a daemon that
// rejects a client without a certificate accepts the connection and then closes it.
func (c *client) hint(err error) string {
	said := func(text string) bool { return strings.Contains(status.Convert(err).Message(), text) }
	switch {
	case said("does not look like a TLS handshake"):
		return "; it does not use TLS: omit --cacert, --cert and --key"
	case status.Code(err) != codes.Unavailable, strings.HasPrefix(c.target, "unix:"), said("while dialing"), said("handshake"):
		return ""
	case !c.tls():
		return "; if it uses TLS, pass --cacert, --cert and --key"
	case c.cert == "":
		return "; if it requires a client certificate, pass --cert and --key"
	}
	return ""
}
