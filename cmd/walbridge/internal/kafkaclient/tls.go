package kafkaclient

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/kafkaclient/keystore"
)

// dialTimeout includes the TLS handshake. It is franz-go's default.
const dialTimeout = 10 * time.Second

// tlsClient holds the ssl.* settings.
type tlsClient struct {
	roots        *x509.CertPool // nil means the system CAs
	keyPairs     []tls.Certificate
	versions     []uint16 // ascending
	skipHostname bool
}

func (c tlsClient) config(host string) *tls.Config {
	verifiedHost := host
	if c.skipHostname {
		verifiedHost = ""
	}
	return &tls.Config{
		ServerName: host, Certificates: c.keyPairs, MinVersion: c.versions[0], MaxVersion: slices.Max(c.versions),
		InsecureSkipVerify: true, // VerifyConnection applies Java's rules instead.
		VerifyConnection: func(state tls.ConnectionState) error {
			return keystore.VerifyServer(state.PeerCertificates, c.roots, verifiedHost)
		},
	}
}

func (c tlsClient) dial(ctx context.Context, network, address string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	// An empty host is the local one. It must not disable hostname verification.
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: dialTimeout}, Config: c.config(cmp.Or(host, "localhost"))}
	return dialer.DialContext(ctx, network, address)
}

func (s *settings) tls() (c tlsClient, err error) {
	if err = s.requireBuiltin("ssl.engine.factory.class", securityPackage+"ssl.DefaultSslEngineFactory"); err != nil {
		return c, err
	}
	const identification = "ssl.endpoint.identification.algorithm"
	if _, isSet := s.values[identification]; isSet {
		algorithm := s.get(identification)
		if c.skipHostname = algorithm == ""; !c.skipHostname && !strings.EqualFold(algorithm, "https") {
			return c, fmt.Errorf("%s=%s is not supported; set it to https, or leave the value empty to disable "+
				"hostname verification", identification, algorithm)
		}
	}
	protocols := cmp.Or(s.get("ssl.enabled.protocols"), "TLSv1.2,TLSv1.3")
	for i, name := range []string{"TLSv1.2", "TLSv1.3"} {
		if slices.Contains(splitList(protocols), name) {
			c.versions = append(c.versions, tls.VersionTLS12+uint16(i))
		}
	}
	if len(c.versions) == 0 {
		return c, fmt.Errorf("ssl.enabled.protocols=%s is not supported; add TLSv1.2 or TLSv1.3", protocols)
	}
	if c.roots, err = s.roots(); err != nil {
		return c, err
	}
	c.keyPairs, err = s.keyPairs()
	return c, err
}

// readStore returns the content of a keystore or truststore file, and its origin for error messages. The origin is
// empty if no file is configured.
func (s *settings) readStore(prefix string) (data []byte, origin string, err error) {
	// The JDK also loads PKCS12 files as type JKS and the reverse, so the content decides.
	kind := cmp.Or(s.get(prefix+".type"), "JKS")
	if !slices.Contains([]string{"JKS", "PKCS12", "PEM"}, strings.ToUpper(kind)) {
		return nil, "", fmt.Errorf("%s.type=%s is not supported; use JKS, PKCS12 or PEM", prefix, kind)
	}
	path := s.get(prefix + ".location")
	if path == "" {
		return nil, "", nil
	}
	if data, err = os.ReadFile(path); err != nil {
		return nil, "", fmt.Errorf("%s.location: %w", prefix, err)
	}
	return data, prefix + ".location=" + path, nil
}

func (s *settings) roots() (*x509.CertPool, error) {
	data, origin, err := s.readStore("ssl.truststore")
	if err != nil {
		return nil, err
	}
	if inline := s.get("ssl.truststore.certificates"); inline != "" {
		if data, origin = []byte(inline), "ssl.truststore.certificates"; !strings.Contains(inline, "-BEGIN") {
			return nil, errors.New(origin + ": must be PEM; for a file, use ssl.truststore.location")
		}
	}
	passwordKey := "ssl.truststore.password"
	password := s.get(passwordKey)
	if origin == "" {
		const property = "javax.net.ssl.trustStore"
		if s.system[property] == "" {
			return nil, nil
		}
		origin, passwordKey = property+" in KAFKA_OPTS", property+"Password"
		password = s.system[passwordKey]
		if data, err = os.ReadFile(s.system[property]); err != nil {
			return nil, fmt.Errorf("%s: %w", origin, err)
		}
	}
	trusted, err := keystore.TrustedCertificates(data, password)
	if err != nil {
		return nil, storeError(origin, err, passwordKey)
	}
	pool := x509.NewCertPool()
	for _, c := range trusted {
		pool.AddCert(c)
	}
	return pool, nil
}

func (s *settings) keyPairs() ([]tls.Certificate, error) {
	if key, chain := s.get("ssl.keystore.key"), s.get("ssl.keystore.certificate.chain"); key != "" || chain != "" {
		pair, err := keystore.PEMKeyPair([]byte(key), []byte(cmp.Or(chain, key)), s.get("ssl.key.password"))
		if err != nil {
			return nil, storeError("ssl.keystore.key with ssl.keystore.certificate.chain", err, "ssl.key.password")
		}
		return []tls.Certificate{pair}, nil
	}
	data, origin, err := s.readStore("ssl.keystore")
	if origin == "" {
		return nil, err
	}
	pairs, err := keystore.KeyPairs(data, s.get("ssl.keystore.password"), s.get("ssl.key.password"))
	if err != nil && !errors.Is(err, keystore.ErrNoKey) {
		return nil, storeError(origin, err, "ssl.keystore.password and ssl.key.password")
	}
	return pairs, nil
}

func storeError(origin string, err error, passwordKeys string) error {
	if errors.Is(err, keystore.ErrPassword) {
		return fmt.Errorf("%s: %w; check %s", origin, err, passwordKeys)
	}
	return fmt.Errorf("%s: %w", origin, err)
}
