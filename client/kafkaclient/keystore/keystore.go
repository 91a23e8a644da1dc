// Package keystore decodes the keystores and truststores that Kafka accepts: JKS, PKCS12 and PEM. The format is
// detected from the content. The package does no I/O, and its errors contain no passwords or keys.
package keystore

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
)

var (
	// ErrPassword means that a password is wrong or missing. The formats cannot distinguish this from corruption.
	ErrPassword = errors.New("the password is wrong or missing, or the file is corrupt")
	// ErrNoKey means that a JKS or PKCS12 keystore has only certificates. Java accepts it for a client.
	ErrNoKey = errors.New("contains no private key")
)

// TrustedCertificates returns the certificates of a truststore; there is at least one. As in Java, an empty password
// skips the integrity check of JKS. Certificates that crypto/x509 rejects are omitted from JKS and PEM, because large
// bundles often contain some.
func TrustedCertificates(data []byte, password string) ([]*x509.Certificate, error) {
	var encoded [][]byte
	var err error
	switch {
	case isJKS(data):
		encoded, err = jksCertificates(data, password)
	case isPEM(data):
		encoded, err = pemBlocks(data, "CERTIFICATE")
	default:
		encoded, err = pkcs12Certificates(data, password)
	}
	if err != nil {
		return nil, err
	}
	var trusted []*x509.Certificate
	errIfEmpty := errors.New("contains no certificate")
	for _, der := range encoded {
		certificate, parseErr := x509.ParseCertificate(der)
		if parseErr != nil {
			errIfEmpty = parseErr
			continue
		}
		trusted = append(trusted, certificate)
	}
	if len(trusted) == 0 {
		return nil, errIfEmpty
	}
	return trusted, nil
}

// KeyPairs returns the private keys of a keystore with their certificate chains; there is at least one. keyPassword
// decrypts the keys of JKS and PEM, and defaults to password. Only JKS may contain several keys.
func KeyPairs(data []byte, password, keyPassword string) ([]tls.Certificate, error) {
	keyPassword = cmp.Or(keyPassword, password)
	var pair tls.Certificate
	var err error
	switch {
	case isJKS(data):
		return jksKeyPairs(data, password, keyPassword)
	case isPEM(data):
		pair, err = PEMKeyPair(data, data, keyPassword)
	default:
		pair, err = pkcs12KeyPair(data, password)
	}
	if err != nil {
		return nil, err
	}
	return []tls.Certificate{pair}, nil
}

// parseKey parses an unencrypted PKCS #8, PKCS #1 or SEC 1 key.
func parseKey(der []byte) (crypto.PrivateKey, error) {
	if key, err := x509.ParsePKCS1PrivateKey(der); err == nil {
		return key, nil
	}
	if key, err := x509.ParseECPrivateKey(der); err == nil {
		return key, nil
	}
	key, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		return nil, fmt.Errorf("the private key is malformed or not supported; use RSA, ECDSA or Ed25519: %w", err)
	}
	return key, nil
}

// newKeyPair pairs a key with a certificate chain that starts with the leaf.
func newKeyPair(key crypto.PrivateKey, chain [][]byte) (tls.Certificate, error) {
	if len(chain) == 0 {
		return tls.Certificate{}, errors.New("contains no certificate for the private key")
	}
	leaf, err := x509.ParseCertificate(chain[0])
	if err != nil {
		return tls.Certificate{}, err
	}
	if !isKeyOf(key, leaf) {
		return tls.Certificate{}, errors.New("the private key does not match the first certificate")
	}
	return tls.Certificate{PrivateKey: key, Certificate: chain, Leaf: leaf}, nil
}

// isKeyOf reports whether the certificate has the public key that belongs to the private key.
func isKeyOf(key crypto.PrivateKey, c *x509.Certificate) bool {
	signer, isSigner := key.(crypto.Signer)
	public, isComparable := c.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
	return isSigner && isComparable && public.Equal(signer.Public())
}

// findChain returns the key's certificate and its issuers, leaf first, in DER. It is empty if the key has no certificate.
func findChain(key crypto.PrivateKey, unordered []*x509.Certificate) [][]byte {
	var chain [][]byte
	unused := slices.Clone(unordered)
	next := slices.IndexFunc(unused, func(c *x509.Certificate) bool { return isKeyOf(key, c) })
	for next >= 0 {
		current := unused[next]
		chain = append(chain, current.Raw)
		unused = slices.DeleteFunc(unused, current.Equal) // This ends the loop at a self-signed certificate.
		next = slices.IndexFunc(unused, func(c *x509.Certificate) bool { return bytes.Equal(c.RawSubject, current.RawIssuer) })
	}
	return chain
}
