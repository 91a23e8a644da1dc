// Package testca issues X.509 certificates for tests.
package testca

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"time"

	"github.com/stretchr/testify/require"
)

// Certificate is a certificate with its ECDSA P-256 key. It is valid for a week.
type Certificate struct {
	TLS tls.Certificate
	// CertPEM and KeyPEM (PKCS #8) can be read by both Go and Kafka.
	CertPEM, KeyPEM []byte
}

// CA is a self-signed certificate authority. It is safe for concurrent use.
type CA struct{ Certificate }

// New creates a CA.
func New(t require.TestingT) *CA {
	return NewNamed(t, "Walbridge test CA")
}

// NewNamed creates a CA with a common name. TLS clients select their certificate by the name of its CA.
func NewNamed(t require.TestingT, commonName string) *CA {
	return &CA{sign(t, nil, &x509.Certificate{
		Subject: pkix.Name{CommonName: commonName},
		IsCA:    true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	})}
}

// Pool returns a pool that trusts only this CA.
func (ca *CA) Pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(ca.TLS.Leaf)
	return pool
}

// Issue returns a certificate for server and client authentication. Each host is a DNS name or an IP address.
func (ca *CA) Issue(t require.TestingT, commonName string, hosts ...string) Certificate {
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: commonName}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	return sign(t, ca, template)
}

// sign generates a key and signs template with the issuer's key, or with the new key if issuer is nil.
func sign(t require.TestingT, issuer *CA, template *x509.Certificate) Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(7*24*time.Hour)
	parent, signer := template, any(key)
	if issuer != nil {
		parent, signer = issuer.TLS.Leaf, issuer.TLS.PrivateKey
	}
	certDER, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), signer)
	require.NoError(t, err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	require.NoError(t, err)
	c := Certificate{
		CertPEM: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certDER}),
		KeyPEM:  pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}),
	}
	c.TLS, err = tls.X509KeyPair(c.CertPEM, c.KeyPEM)
	require.NoError(t, err)
	return c
}
