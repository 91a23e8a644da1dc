package peerauth

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// minSecretLength is the length of 256 bits in unpadded base64. Anyone who can connect learns the derived public key
// and can test guesses offline, so a password is not enough.
const minSecretLength = 43

const secretRemedy = "set walbridge.relay.secret on all brokers to the same output of `openssl rand -base64 32`"

// Credentials is the key material of a daemon. A nil *Credentials means that the daemons are unauthenticated. It is
// safe for concurrent use.
type Credentials struct {
	keys []tls.Certificate
	// own is the element of keys that the daemon presents to peers. With several keys it is nil until the first probe.
	own atomic.Pointer[tls.Certificate]
	// roots is the broker's truststore. It is nil if the key is derived from the shared secret.
	roots          *x509.CertPool
	verifyHostname bool
}

// NewCredentials returns the credentials for an inter-broker security protocol. It returns nil only for PLAINTEXT
// without a secret. Errors contain no key material.
func NewCredentials(protocol, clusterID string, m *walbridgev1.Credentials) (*Credentials, error) {
	switch {
	case m.GetError() != "":
		return nil, errors.New(m.GetError())
	case protocol == "SSL" || protocol == "SASL_SSL":
		return fromKeystore(m)
	case m.GetSecret() != "":
		return fromSecret(m.GetSecret(), clusterID)
	case protocol == "PLAINTEXT":
		return nil, nil
	}
	return nil, fmt.Errorf("%s requires a shared secret: %s", protocol, secretRemedy)
}

func fromKeystore(m *walbridgev1.Credentials) (*Credentials, error) {
	c := &Credentials{roots: x509.NewCertPool(), verifyHostname: m.GetVerifyHostname()}
	var unsupported error
	for _, pair := range m.GetKeyPairs() {
		if key, err := parseKeyPair(pair); err != nil {
			unsupported = err
		} else {
			c.keys = append(c.keys, key)
		}
	}
	switch {
	case len(c.keys) == 0 && unsupported != nil:
		return nil, fmt.Errorf("unsupported keystore of the inter-broker listener: %w", unsupported)
	case len(c.keys) == 0:
		return nil, errors.New("the keystore of the inter-broker listener has no exportable private key")
	case len(c.keys) == 1:
		c.own.Store(&c.keys[0])
	}
	for _, der := range m.GetTrustedCertificates() {
		if root, err := x509.ParseCertificate(der); err == nil { // Java accepts more, and most entries are unused.
			c.roots.AddCert(root)
		}
	}
	return c, nil
}

func parseKeyPair(pair *walbridgev1.KeyPair) (tls.Certificate, error) {
	if len(pair.GetCertificateChain()) == 0 {
		return tls.Certificate{}, errors.New("a key has no certificate")
	}
	leaf, err := x509.ParseCertificate(pair.GetCertificateChain()[0])
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := x509.ParsePKCS8PrivateKey(pair.GetPrivateKey())
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("the key of %q must be an RSA, ECDSA or Ed25519 key", leaf.Subject)
	}
	return tls.Certificate{Certificate: pair.GetCertificateChain(), Leaf: leaf, PrivateKey: key}, nil
}

// fromSecret derives the same Ed25519 key on all daemons of a cluster. Its certificate only carries the public key.
func fromSecret(secret, clusterID string) (*Credentials, error) {
	if len(secret) < minSecretLength {
		return nil, fmt.Errorf("the shared secret is shorter than %d characters: %s", minSecretLength, secretRemedy)
	}
	seed, err := hkdf.Key(sha256.New, []byte(secret), []byte(clusterID), "walbridge relay key v1", ed25519.SeedSize)
	if err != nil {
		return nil, err
	}
	key, template := ed25519.NewKeyFromSeed(seed), &x509.Certificate{}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, err
	}
	c := &Credentials{keys: []tls.Certificate{{Certificate: [][]byte{der}, Leaf: leaf, PrivateKey: key}}}
	c.own.Store(&c.keys[0])
	return c, nil
}

// Certificate returns the broker's certificate that the daemon presents to peers, or nil if the brokers do not use TLS.
func (c *Credentials) Certificate() *x509.Certificate {
	if c == nil || c.roots == nil {
		return nil
	}
	return cmp.Or(c.own.Load(), &c.keys[0]).Leaf
}

// NewExpiryGauge returns the metric for the expiry of the certificate that current returns, which may be nil.
func NewExpiryGauge(current func() *x509.Certificate) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "walbridge_certificate_expiry_timestamp_seconds",
		Help: "Unix time at which the broker's certificate expires, or 0 without one.",
	}, func() float64 {
		if leaf := current(); leaf != nil {
			return float64(leaf.NotAfter.Unix())
		}
		return 0
	})
}

// find returns the key pair for a certificate's public key, or nil.
func (c *Credentials) find(leaf *x509.Certificate) *tls.Certificate {
	if i := slices.IndexFunc(c.keys, func(k tls.Certificate) bool { return sameKey(k.Leaf, leaf) }); i >= 0 {
		return &c.keys[i]
	}
	return nil
}

func sameKey(a, b *x509.Certificate) bool {
	return slices.Equal(a.RawSubjectPublicKeyInfo, b.RawSubjectPublicKeyInfo)
}

// ConnectLocalBroker secures a connection to the daemon's own broker, which must present one of the daemon's keys. host
// is its advertised host. If the brokers do not use TLS, it returns conn.
func (c *Credentials) ConnectLocalBroker(ctx context.Context, conn net.Conn, host string) (net.Conn, error) {
	if c.Certificate() == nil {
		return conn, nil
	}
	t, err := c.handshakeWithBroker(ctx, conn, host)
	if err != nil {
		return nil, err
	}
	if leaf := t.ConnectionState().PeerCertificates[0]; c.find(leaf) == nil {
		return nil, fmt.Errorf("the listener's certificate %q is not in the keystore that the agent sent", leaf.Subject)
	}
	return t, nil
}

// handshakeWithBroker performs a TLS handshake with a Kafka listener. The caller must verify the certificate.
func (c *Credentials) handshakeWithBroker(ctx context.Context, conn net.Conn, host string) (*tls.Conn, error) {
	config := &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS12}
	if !strings.Contains(host, "_") { // Java rejects such a server name.
		config.ServerName = host
	}
	for _, key := range c.keys {
		if usages := key.Leaf.ExtKeyUsage; len(usages) == 0 || slices.Contains(usages, x509.ExtKeyUsageClientAuth) ||
			slices.Contains(usages, x509.ExtKeyUsageAny) {
			config.Certificates = append(config.Certificates, key)
		}
	}
	t := tls.Client(conn, config)
	if err := t.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("TLS handshake: %w", err)
	}
	return t, nil
}
