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

// store is a key store or trust store: PEM in the properties themselves, or a file.
type store struct {
	key      string // key of the file's name in the properties
	pem      []byte // inline PEM, or the content of a PEM file
	pkcs12   []byte
	jks      *keystore.KeyStore // or one in Java's old format
	password string
}

// store returns nil if there is none. inline are the keys that can have PEM instead of a file.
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
	case bytes.HasPrefix(content, []byte{0xfe, 0xed, 0xfe, 0xed}): // A store of type JKS may be in either format.
		jks := keystore.New()
		if err := jks.Load(bytes.NewReader(content), []byte(st.password)); err != nil {
			return nil, fmt.Errorf("%s: %s: %w; is %s.password right?", st.key, path, err, name)
		}
		st.jks = &jks
	case kind == "JKS" || kind == "PKCS12":
		st.pkcs12 = content
	default:
		return nil, fmt.Errorf("%s.type=%s: must be PEM, PKCS12 or JKS", name, kind)
	}
	return st, nil
}

// trusted returns the CAs for the brokers' certificates; nil means the system's.
func (s settings) trusted() (*x509.CertPool, error) {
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
		all, err = trustedIn(st.jks)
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

// own returns the client's certificate, if it has one.
func (s settings) own() ([]tls.Certificate, error) {
	st, err := s.store("ssl.keystore", "ssl.keystore.key", "ssl.keystore.certificate.chain")
	if st == nil || err != nil {
		return nil, err
	}
	if st.pem != nil {
		if bytes.Contains(st.pem, []byte("ENCRYPTED PRIVATE KEY")) {
			return nil, fmt.Errorf("%s: the key has a password: use PKCS12, or a key without", st.key)
		}
		pair, err := tls.X509KeyPair(st.pem, st.pem)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", st.key, err)
		}
		return []tls.Certificate{pair}, nil
	}
	if st.jks != nil {
		pair, err := ownIn(st.jks, cmp.Or(s.get("ssl.key.password"), st.password))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", st.key, err)
		}
		return []tls.Certificate{pair}, nil
	}
	key, leaf, chain, err := pkcs12.DecodeChain(st.pkcs12, st.password)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", st.key, err)
	}
	pair := tls.Certificate{PrivateKey: key, Certificate: [][]byte{leaf.Raw}}
	for _, c := range chain {
		pair.Certificate = append(pair.Certificate, c.Raw)
	}
	return []tls.Certificate{pair}, nil
}

// trustedIn returns the certificates of authorities.
func trustedIn(jks *keystore.KeyStore) (all []*x509.Certificate, err error) {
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
		return nil, errors.New("no certificate of an authority in it")
	}
	return all, nil
}

// ownIn returns the first key, with its certificates.
func ownIn(jks *keystore.KeyStore, password string) (pair tls.Certificate, err error) {
	aliases := slices.Sorted(slices.Values(jks.Aliases()))
	i := slices.IndexFunc(aliases, jks.IsPrivateKeyEntry)
	if i < 0 {
		return pair, errors.New("no private key in it")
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

// anyHost makes the client accept trusted certificates for any host name.
func anyHost(config *tls.Config) {
	config.InsecureSkipVerify = true // VerifyConnection checks everything except the host name.
	config.VerifyConnection = func(state tls.ConnectionState) error {
		if len(state.PeerCertificates) == 0 {
			return errors.New("the broker shows no certificate")
		}
		opts := x509.VerifyOptions{Roots: config.RootCAs, Intermediates: x509.NewCertPool()}
		for _, c := range state.PeerCertificates[1:] {
			opts.Intermediates.AddCert(c)
		}
		_, err := state.PeerCertificates[0].Verify(opts)
		return err
	}
}
