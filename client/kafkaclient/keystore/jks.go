package keystore

import (
	"bytes"
	"crypto/sha1"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"unicode"

	jks "github.com/pavlo-v-chernykh/keystore-go/v4"
)

const (
	// jksMagic and jceksMagic are the first bytes of a JKS file and of a JCEKS file.
	jksMagic   = "\xfe\xed\xfe\xed"
	jceksMagic = "\xce\xce\xce\xce"
	// jksSalt is the fixed text in the digest at the end of a JKS file: SHA-1(password, jksSalt, content).
	jksSalt = "Mighty Aphrodite"
)

// isJKS reports whether data is JKS or JCEKS. JCEKS is not supported, but loadJKS has a specific error for it.
func isJKS(data []byte) bool {
	return bytes.HasPrefix(data, []byte(jksMagic)) || bytes.HasPrefix(data, []byte(jceksMagic))
}

// loadJKS decodes a JKS file. As in Java, an empty password skips the integrity check.
func loadJKS(data []byte, password string) (jks.KeyStore, error) {
	store := jks.New(jks.WithOrderedAliases())
	if bytes.HasPrefix(data, []byte(jceksMagic)) {
		return store, errors.New("JCEKS is not supported; convert it to PKCS12 with keytool -importkeystore")
	}
	encoded, err := jksPassword(password)
	if err != nil {
		return store, err
	}
	if password == "" && len(data) > sha1.Size {
		// The library always checks the trailing digest, so replace it with that of the empty password.
		body := data[:len(data)-sha1.Size]
		digest := sha1.Sum(slices.Concat([]byte(jksSalt), body))
		data = slices.Concat(body, digest[:])
	}
	if err := store.Load(bytes.NewReader(data), encoded); err != nil {
		return store, fmt.Errorf("%w: %w", ErrPassword, err)
	}
	return store, nil
}

// jksPassword encodes a password in ISO 8859-1, because the library widens each byte to a UTF-16 code unit.
func jksPassword(password string) (encoded []byte, err error) {
	for _, r := range password {
		if r > unicode.MaxLatin1 {
			return nil, errors.New("a JKS password with characters outside ISO 8859-1 is not supported")
		}
		encoded = append(encoded, byte(r))
	}
	return encoded, nil
}

// jksCertificates returns the trusted certificates and, like Java, the leaf certificate of each private key.
func jksCertificates(data []byte, password string) (certificates [][]byte, err error) {
	store, err := loadJKS(data, password)
	if err != nil {
		return nil, err
	}
	for _, alias := range store.Aliases() {
		entry, typeErr := store.GetTrustedCertificateEntry(alias)
		if typeErr == nil {
			certificates = append(certificates, entry.Certificate.Content)
			continue
		}
		chain, _ := store.GetPrivateKeyEntryCertificateChain(alias) // Any other type of entry has no chain.
		if len(chain) > 0 {
			certificates = append(certificates, chain[0].Content)
		}
	}
	return certificates, nil
}

// jksKeyPairs returns the key pairs in the order of their aliases.
func jksKeyPairs(data []byte, password, keyPassword string) (pairs []tls.Certificate, err error) {
	store, err := loadJKS(data, password)
	if err != nil {
		return nil, err
	}
	for _, alias := range store.Aliases() {
		if !store.IsPrivateKeyEntry(alias) {
			continue
		}
		pair, pairErr := jksKeyPair(store, alias, keyPassword)
		if pairErr != nil {
			return nil, fmt.Errorf("key %q: %w", alias, pairErr)
		}
		pairs = append(pairs, pair)
	}
	if len(pairs) == 0 {
		return nil, ErrNoKey
	}
	return pairs, nil
}

func jksKeyPair(store jks.KeyStore, alias, password string) (tls.Certificate, error) {
	encoded, err := jksPassword(password)
	if err != nil {
		return tls.Certificate{}, err
	}
	entry, err := store.GetPrivateKeyEntry(alias, encoded)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("%w: %w", ErrPassword, err)
	}
	key, err := parseKey(entry.PrivateKey)
	if err != nil {
		return tls.Certificate{}, err
	}
	var chain [][]byte
	for _, c := range entry.CertificateChain {
		chain = append(chain, c.Content)
	}
	return newKeyPair(key, chain)
}
