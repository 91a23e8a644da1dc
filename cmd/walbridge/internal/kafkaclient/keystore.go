package kafkaclient

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"software.sslmate.com/src/go-pkcs12"
)

// store is a keystore or truststore. One of pem, pkcs12 and jks is set.
type store struct {
	key      string // the property that configured it, for error messages
	pem      []byte // inline PEM, or the content of a PEM file
	pkcs12   []byte
	jks      *keystore.KeyStore
	password string
}

// store loads a store, or returns nil if it is not configured. inline lists the properties that may contain PEM.
func (s settings) store(name string, inline ...string) (*store, error) {
	st := &store{key: name + ".location", password: s.get(name + ".password")}
	for _, key := range inline {
		if text := s.get(key); text != "" {
			st.key, st.pem = key, append(st.pem, text+"\n"...)
		}
	}
	if st.pem != nil {
		return st, nil
	}
	path := s.get(st.key)
	if path == "" {
		return nil, nil
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", st.key, err)
	}
	switch kind := strings.ToUpper(s.GetString(name+".type", "JKS")); {
	case kind == "PEM":
		st.pem = content
	case bytes.HasPrefix(content, []byte{0xfe, 0xed, 0xfe, 0xed}): // JKS magic; Java also accepts PKCS12 as type JKS.
		jks := keystore.New()
		if err := jks.Load(bytes.NewReader(content), []byte(st.password)); err != nil {
			return nil, fmt.Errorf("%s: %s: %w; check %s.password", st.key, path, err, name)
		}
		st.jks = &jks
	case kind == "JKS" || kind == "PKCS12":
		st.pkcs12 = content
	default:
		return nil, fmt.Errorf("%s.type=%s: must be PEM, PKCS12 or JKS", name, kind)
	}
	return st, nil
}

// rootCAs returns the CAs for the brokers' certificates; nil means the system CAs.
func (s settings) rootCAs() (*x509.CertPool, error) {
	st, err := s.store("ssl.truststore", "ssl.truststore.certificates")
	if st == nil || err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if st.pem != nil {
		if !pool.AppendCertsFromPEM(st.pem) {
			return nil, fmt.Errorf("%s: contains no certificate", st.key)
		}
		return pool, nil
	}
	var all []*x509.Certificate
	if st.jks != nil {
		all, err = jksRootCAs(st.jks)
	} else {
		all, err = pkcs12.DecodeTrustStore(st.pkcs12, st.password)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", st.key, err)
	}
	for _, c := range all {
		pool.AddCert(c)
	}
	return pool, nil
}

// clientCerts returns the client's certificate, if it has one.
func (s settings) clientCerts() ([]tls.Certificate, error) {
	st, err := s.store("ssl.keystore", "ssl.keystore.key", "ssl.keystore.certificate.chain")
	if st == nil || err != nil {
		return nil, err
	}
	var pair tls.Certificate
	if st.pem != nil {
		if bytes.Contains(st.pem, []byte("ENCRYPTED PRIVATE KEY")) {
			return nil, fmt.Errorf("%s: encrypted PEM keys are not supported; use PKCS12 or an unencrypted key", st.key)
		}
		pair, err = tls.X509KeyPair(st.pem, st.pem)
	} else if st.jks != nil {
		pair, err = jksKeyPair(st.jks, cmp.Or(s.get("ssl.key.password"), st.password))
	} else {
		pair, err = pkcs12KeyPair(st.pkcs12, st.password)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", st.key, err)
	}
	return []tls.Certificate{pair}, nil
}

// pkcs12KeyPair returns the private key and its certificate chain.
func pkcs12KeyPair(data []byte, password string) (tls.Certificate, error) {
	key, leaf, chain, err := pkcs12.DecodeChain(data, password)
	if err != nil {
		return tls.Certificate{}, err
	}
	pair := tls.Certificate{PrivateKey: key, Certificate: [][]byte{leaf.Raw}}
	for _, c := range chain {
		pair.Certificate = append(pair.Certificate, c.Raw)
	}
	return pair, nil
}

func jksRootCAs(jks *keystore.KeyStore) ([]*x509.Certificate, error) {
	var all []*x509.Certificate
	for _, alias := range jks.Aliases() {
		if !jks.IsTrustedCertificateEntry(alias) {
			continue
		}
		entry, err := jks.GetTrustedCertificateEntry(alias)
		if err != nil {
			return nil, err
		}
		c, err := x509.ParseCertificate(entry.Certificate.Content)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", alias, err)
		}
		all = append(all, c)
	}
	if all == nil {
		return nil, errors.New("contains no trusted certificate")
	}
	return all, nil
}

// jksKeyPair returns the first private key by alias, and its certificate chain.
func jksKeyPair(jks *keystore.KeyStore, password string) (pair tls.Certificate, err error) {
	aliases := slices.Sorted(slices.Values(jks.Aliases()))
	i := slices.IndexFunc(aliases, jks.IsPrivateKeyEntry)
	if i < 0 {
		return pair, errors.New("contains no private key")
	}
	entry, err := jks.GetPrivateKeyEntry(aliases[i], []byte(password))
	if err != nil {
		return pair, err
	}
	for _, c := range entry.CertificateChain {
		pair.Certificate = append(pair.Certificate, c.Content)
	}
	pair.PrivateKey, err = x509.ParsePKCS8PrivateKey(entry.PrivateKey)
	return pair, err
}

// skipHostnameVerification makes the client accept trusted certificates for any host name.
func skipHostnameVerification(config *tls.Config) {
	config.InsecureSkipVerify = true // VerifyConnection checks everything except the host name.
	config.VerifyConnection = func(state tls.ConnectionState) error {
		if len(state.PeerCertificates) == 0 {
			return errors.New("the broker presented no certificate")
		}
		opts := x509.VerifyOptions{Roots: config.RootCAs, Intermediates: x509.NewCertPool()}
		for _, c := range state.PeerCertificates[1:] {
			opts.Intermediates.AddCert(c)
		}
		_, err := state.PeerCertificates[0].Verify(opts)
		return err
	}
}
