package kafkaclient

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/walbridge/walbridge/client/kafkaclient/keystore"
	"github.com/walbridge/walbridge/internal/inputfile"
)

// dialTimeout includes the TLS handshake. It is franz-go's default.
const dialTimeout = 10 * time.Second

// tlsClient holds the ssl.* settings.
type tlsClient struct {
	// roots is nil if the system's CAs are trusted.
	roots    *x509.CertPool
	keyPairs []tls.Certificate
	// versions lists the enabled TLS versions. It is not empty.
	versions []uint16
	// skipHostname accepts a trusted certificate for any host.
	skipHostname bool
}

// config returns the configuration for a connection to host.
func (c tlsClient) config(host string) *tls.Config {
	verifiedHost := host
	if c.skipHostname {
		verifiedHost = ""
	}
	return &tls.Config{
		ServerName:         host,
		Certificates:       c.keyPairs,
		MinVersion:         slices.Min(c.versions),
		MaxVersion:         slices.Max(c.versions),
		InsecureSkipVerify: true, // VerifyConnection applies Java's rules instead.
		VerifyConnection: func(state tls.ConnectionState) error {
			return keystore.VerifyServer(state.PeerCertificates, c.roots, verifiedHost)
		},
	}
}

// dialTLS loads the ssl.* settings again for each connection, so that a service uses a renewed certificate.
func (s *settings) dialTLS(ctx context.Context, network, address string) (net.Conn, error) {
	current, err := s.reload()
	if err != nil {
		return nil, err
	}
	// A file that is being rewritten can be empty. It then has no truststore, which would mean the system's CAs.
	if current.securityProtocol() != s.securityProtocol() {
		return nil, fmt.Errorf("%s: security.protocol has changed from %s to %s; restore it, or restart this command",
			s.file, s.securityProtocol(), current.securityProtocol())
	}
	c, err := current.tlsClient()
	err = cmp.Or(current.variableErr, err)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.file, err)
	}
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	if host == "" { // An address such as :9093 means the local host. It must not disable hostname verification.
		host = "localhost"
	}
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: dialTimeout}, Config: c.config(host)}
	return dialer.DialContext(ctx, network, address)
}

// tlsClient validates the ssl.* settings, and loads the truststore and the keystore.
func (s *settings) tlsClient() (tlsClient, error) {
	err := s.requireBuiltin("ssl.engine.factory.class", securityPackage+"ssl.DefaultSslEngineFactory")
	if err != nil {
		return tlsClient{}, err
	}
	skipHostname, err := s.skipsHostnameVerification()
	if err != nil {
		return tlsClient{}, err
	}
	versions, err := s.tlsVersions()
	if err != nil {
		return tlsClient{}, err
	}
	roots, err := s.loadRoots()
	if err != nil {
		return tlsClient{}, err
	}
	keyPairs, err := s.loadKeyPairs()
	if err != nil {
		return tlsClient{}, err
	}
	return tlsClient{roots: roots, keyPairs: keyPairs, versions: versions, skipHostname: skipHostname}, nil
}

// skipsHostnameVerification reports whether ssl.endpoint.identification.algorithm is present with an empty value.
func (s *settings) skipsHostnameVerification() (bool, error) {
	const key = "ssl.endpoint.identification.algorithm"
	_, isSet := s.values[key]
	algorithm := s.get(key)
	switch {
	case !isSet || strings.EqualFold(algorithm, "https"):
		return false, nil
	case algorithm == "":
		return true, nil
	}
	return false, fmt.Errorf("%s=%s is not supported; set it to https, or leave the value empty to disable "+
		"hostname verification", key, algorithm)
}

// tlsVersions returns the supported versions in ssl.enabled.protocols, and ignores older versions.
func (s *settings) tlsVersions() ([]uint16, error) {
	protocols := cmp.Or(s.get("ssl.enabled.protocols"), "TLSv1.2,TLSv1.3")
	var versions []uint16
	for _, name := range splitList(protocols) {
		switch name {
		case "TLSv1.2":
			versions = append(versions, tls.VersionTLS12)
		case "TLSv1.3":
			versions = append(versions, tls.VersionTLS13)
		}
	}
	if len(versions) == 0 {
		return nil, fmt.Errorf("ssl.enabled.protocols=%s is not supported; add TLSv1.2 or TLSv1.3", protocols)
	}
	return versions, nil
}

// store is the content of a keystore or truststore.
type store struct {
	data     []byte
	password string
	// origin and passwordKey name the settings that the data and the password come from, for error messages.
	origin      string
	passwordKey string
}

// readStoreFile reads the file that the keys with the prefix ssl.keystore or ssl.truststore describe. It returns nil if
// no file is configured.
func (s *settings) readStoreFile(prefix string) (*store, error) {
	// The type is only validated. The content decides, because the JDK also loads PKCS12 files as JKS and vice versa.
	kind := cmp.Or(s.get(prefix+".type"), "JKS")
	if !slices.Contains([]string{"JKS", "PKCS12", "PEM"}, strings.ToUpper(kind)) {
		return nil, fmt.Errorf("%s.type=%s is not supported; use JKS, PKCS12 or PEM", prefix, kind)
	}
	path := s.get(prefix + ".location")
	if path == "" {
		return nil, nil
	}
	data, err := inputfile.Read(path, inputfile.Settings)
	if err != nil {
		return nil, fmt.Errorf("%s.location: %w", prefix, err)
	}
	passwordKey := prefix + ".password"
	return &store{data: data, password: s.get(passwordKey), origin: prefix + ".location=" + path, passwordKey: passwordKey}, nil
}

// findTruststore returns the first of these that is configured: the inline certificates, the truststore file, and the
// JVM's default truststore in $KAFKA_OPTS. It returns nil if none is.
func (s *settings) findTruststore() (*store, error) {
	file, err := s.readStoreFile("ssl.truststore")
	if err != nil {
		return nil, err
	}
	const inlineKey = "ssl.truststore.certificates"
	inline := s.get(inlineKey)
	if inline != "" {
		if !strings.Contains(inline, "-BEGIN") {
			return nil, errors.New(inlineKey + ": must be PEM; for a file, use ssl.truststore.location")
		}
		return &store{data: []byte(inline), origin: inlineKey}, nil
	}
	if file != nil {
		return file, nil
	}

	const (
		pathProperty     = "javax.net.ssl.trustStore"
		passwordProperty = "javax.net.ssl.trustStorePassword"
		origin           = pathProperty + " in KAFKA_OPTS"
	)
	if s.system[pathProperty] == "" {
		return nil, nil
	}
	data, err := inputfile.Read(s.system[pathProperty], inputfile.Settings)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", origin, err)
	}
	return &store{data: data, password: s.system[passwordProperty], origin: origin, passwordKey: passwordProperty}, nil
}

// loadRoots returns the trusted certificates, or nil for those of the system.
func (s *settings) loadRoots() (*x509.CertPool, error) {
	truststore, err := s.findTruststore()
	if err != nil {
		return nil, err
	}
	if truststore == nil {
		return nil, nil
	}
	trusted, err := keystore.TrustedCertificates(truststore.data, truststore.password)
	if err != nil {
		return nil, storeError(truststore.origin, err, truststore.passwordKey)
	}
	pool := x509.NewCertPool()
	for _, c := range trusted {
		pool.AddCert(c)
	}
	return pool, nil
}

// loadKeyPairs returns the client's certificates for mTLS, if it has any. An inline key takes precedence over a file.
func (s *settings) loadKeyPairs() ([]tls.Certificate, error) {
	key := s.get("ssl.keystore.key")
	chain := s.get("ssl.keystore.certificate.chain")
	if key != "" || chain != "" {
		if chain == "" { // The key's PEM text may contain the certificates too.
			chain = key
		}
		pair, err := keystore.PEMKeyPair([]byte(key), []byte(chain), s.get("ssl.key.password"))
		if err != nil {
			return nil, storeError("ssl.keystore.key with ssl.keystore.certificate.chain", err, "ssl.key.password")
		}
		return []tls.Certificate{pair}, nil
	}

	file, err := s.readStoreFile("ssl.keystore")
	if err != nil {
		return nil, err
	}
	if file == nil {
		return nil, nil
	}
	pairs, err := keystore.KeyPairs(file.data, file.password, s.get("ssl.key.password"))
	if err != nil && !errors.Is(err, keystore.ErrNoKey) {
		return nil, storeError(file.origin, err, "ssl.keystore.password and ssl.key.password")
	}
	return pairs, nil
}

// storeError adds a store's origin to err. For a wrong password, it also names the keys to check.
func storeError(origin string, err error, passwordKeys string) error {
	if errors.Is(err, keystore.ErrPassword) {
		return fmt.Errorf("%s: %w; check %s", origin, err, passwordKeys)
	}
	return fmt.Errorf("%s: %w", origin, err)
}
