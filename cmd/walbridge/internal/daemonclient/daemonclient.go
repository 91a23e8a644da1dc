// Package daemonclient connects the CLI to a daemon's gRPC service.
package daemonclient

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

// Options hold the values of the connection flags.
type Options struct {
	// Target is unix:///path or tcp://host:port.
	Target string
	// CA, Cert and Key are paths of PEM files for mTLS.
	CA, Cert, Key string
}

// UsesTLS reports whether any TLS option is set.
func (o Options) UsesTLS() bool { return o.CA != "" || o.Cert != "" || o.Key != "" }

// Dial returns a client that connects on its first RPC. It fails only if the options are invalid.
func (o Options) Dial() (*grpc.ClientConn, error) {
	creds, err := o.credentials()
	if err != nil {
		return nil, err
	}
	target, err := o.address()
	if err != nil {
		return nil, err
	}
	conn, err := grpc.NewClient(target, grpc.WithTransportCredentials(creds))
	if err != nil {
		return nil, fmt.Errorf("--target %q: %w", o.Target, err)
	}
	return conn, nil
}

// address returns the target in gRPC's notation.
func (o Options) address() (string, error) {
	if path, ok := strings.CutPrefix(o.Target, "unix:"); ok && strings.Trim(path, "/") != "" {
		if path = strings.TrimPrefix(path, "//"); len(path) > config.MaxSocketPath {
			return "", fmt.Errorf("--target %q: must be shorter: a socket's path has at most %d bytes, this one has %d",
				o.Target, config.MaxSocketPath, len(path))
		}
		return o.Target, nil
	}
	address := strings.TrimPrefix(strings.TrimPrefix(o.Target, "tcp://"), "dns:///")
	if _, port, err := net.SplitHostPort(address); err != nil || port == "" {
		return "", fmt.Errorf("--target %q: must be unix:///path or tcp://host:port", o.Target)
	}
	return "dns:///" + address, nil
}

func (o Options) credentials() (credentials.TransportCredentials, error) {
	if !o.UsesTLS() {
		return insecure.NewCredentials(), nil
	}
	t := &tls.Config{MinVersion: tls.VersionTLS13}
	if (o.Cert == "") != (o.Key == "") {
		return nil, errors.New("--cert and --key must be set together")
	}
	if o.Cert != "" {
		pair, err := tls.LoadX509KeyPair(o.Cert, o.Key)
		if err != nil {
			return nil, fmt.Errorf("--cert, --key: %w", err)
		}
		t.Certificates = []tls.Certificate{pair}
	}
	if o.CA != "" {
		pem, err := os.ReadFile(o.CA)
		if err != nil {
			return nil, fmt.Errorf("--cacert: %w", err)
		}
		t.RootCAs = x509.NewCertPool()
		if !t.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("--cacert %s: contains no certificate", o.CA)
		}
	}
	return credentials.NewTLS(t), nil
}

// Explain converts the error of an RPC into a message for the operator.
func (o Options) Explain(err error) error {
	if path, ok := strings.CutPrefix(o.Target, "unix:"); ok && status.Code(err) == codes.Unavailable {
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
			return fmt.Errorf("cannot connect to %s: permission denied; run as root or as the daemon's user", path)
		}
	}
	return fmt.Errorf("daemon at %s: %w%s", o.Target, err, o.hint(err))
}

// hint returns a remedy for TLS misconfigurations. gRPC reports all of them as UNAVAILABLE, so it matches the message.
// In TLS 1.3, a missing client certificate appears as a closed connection rather than a handshake error.
func (o Options) hint(err error) string {
	contains := func(text string) bool { return strings.Contains(status.Convert(err).Message(), text) }
	switch {
	case contains("does not look like a TLS handshake"):
		return "; it does not use TLS: omit --cacert, --cert and --key"
	case status.Code(err) != codes.Unavailable, strings.HasPrefix(o.Target, "unix:"),
		contains("while dialing"), contains("handshake"):
		return ""
	case !o.UsesTLS():
		return "; if it uses TLS, pass --cacert, --cert and --key"
	case o.Cert == "":
		return "; if it requires a client certificate, pass --cert and --key"
	}
	return ""
}
