package keystore

import (
	"crypto/tls"
	"errors"
	"fmt"

	"software.sslmate.com/src/go-pkcs12"
)

// pkcs12Certificates returns the certificates of a truststore, or all those of a keystore that doubles as one. Java
// omits the issuers in a key's chain, but the library does not distinguish them from trusted certificates.
func pkcs12Certificates(data []byte, password string) (certificates [][]byte, err error) {
	all, err := pkcs12.DecodeTrustStore(data, password)
	if err != nil {
		// Java ignores the password if the file is unprotected, like the JDK's cacerts.
		if unprotected, retryErr := pkcs12.DecodeTrustStore(data, ""); retryErr == nil {
			all = unprotected
		} else if _, first, rest, chainErr := pkcs12.DecodeChain(data, password); chainErr == nil {
			all = append(rest, first)
		} else {
			return nil, pkcs12Error(err)
		}
	}
	for _, c := range all {
		certificates = append(certificates, c.Raw)
	}
	return certificates, nil
}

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
