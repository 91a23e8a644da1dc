package keystore

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"

	"software.sslmate.com/src/go-pkcs12"
)

// pkcs12Certificates returns the trusted certificates of a PKCS12 file, in DER.
func pkcs12Certificates(data []byte, password string) ([][]byte, error) {
	certificates, err := decodePKCS12Truststore(data, password)
	if err != nil {
		return nil, pkcs12Error(err)
	}
	var encoded [][]byte
	for _, c := range certificates {
		encoded = append(encoded, c.Raw)
	}
	return encoded, nil
}

// decodePKCS12Truststore tries the three kinds of file that Java accepts as a truststore. If the file is none of them,
// it returns the error for the first kind.
func decodePKCS12Truststore(data []byte, password string) ([]*x509.Certificate, error) {
	certificates, firstErr := pkcs12.DecodeTrustStore(data, password)
	if firstErr == nil {
		return certificates, nil
	}
	// Java ignores the password if the file is unprotected, like the JDK's cacerts.
	certificates, err := pkcs12.DecodeTrustStore(data, "")
	if err == nil {
		return certificates, nil
	}
	// A keystore can also serve as a truststore. Java then omits the issuers in the key's chain, but the library does not
	// distinguish those issuers from trusted certificates, so all certificates are returned.
	_, first, rest, err := pkcs12.DecodeChain(data, password)
	if err == nil {
		return append(rest, first), nil
	}
	return nil, firstErr
}

// pkcs12KeyPair returns the only private key of a PKCS12 file with its chain, or ErrNoKey for a truststore.
func pkcs12KeyPair(data []byte, password string) (tls.Certificate, error) {
	key, first, rest, err := pkcs12.DecodeChain(data, password)
	if err != nil {
		if _, trustErr := pkcs12.DecodeTrustStore(data, password); trustErr == nil {
			return tls.Certificate{}, ErrNoKey
		}
		return tls.Certificate{}, pkcs12Error(err)
	}
	// The library returns all certificates in file order, including unrelated trusted ones.
	return newKeyPair(key, findChain(key, append(rest, first)))
}

func pkcs12Error(err error) error {
	if errors.Is(err, pkcs12.ErrIncorrectPassword) {
		return ErrPassword
	}
	return fmt.Errorf("the file is not JKS or PEM, and as PKCS12 it is malformed or not supported "+
		"(at most one private key, encrypted with the store's password): %w", err)
}
