package keystore

import (
	"crypto/x509"
	"errors"
)

// VerifyServer verifies a server's certificate chain, leaf first, against roots, or the system CAs if roots is nil. An
// empty host disables hostname verification. Like Java, and unlike crypto/tls, it matches a host name against the
// common name if the certificate has no DNS names.
func VerifyServer(chain []*x509.Certificate, roots *x509.CertPool, host string) error {
	if len(chain) == 0 {
		return errors.New("the server presented no certificate")
	}
	opts := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
	for _, c := range chain[1:] {
		opts.Intermediates.AddCert(c)
	}
	if _, err := chain[0].Verify(opts); err != nil {
		return err
	}
	if host == "" {
		return nil
	}
	leaf := *chain[0] // A copy, so that the caller's certificate is not modified.
	if len(leaf.DNSNames) == 0 && leaf.Subject.CommonName != "" {
		leaf.DNSNames = []string{leaf.Subject.CommonName}
	}
	return leaf.VerifyHostname(host)
}
