package keystore_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"slices"
	"testing"

	jks "github.com/pavlo-v-chernykh/keystore-go/v4"
	"github.com/stretchr/testify/require"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/walbridge/walbridge/client/kafkaclient/keystore"
	"github.com/walbridge/walbridge/integration/harness/testca"
)

// TestClientProperties in integration/compat also covers this package, with stores that the JDK wrote.

// password needs more than one block of the PKCS #12 key derivation.
const password = "correct horse battery staple, and some more"

// encryptedPEM returns the certificate's key as encrypted PKCS #8, which it takes from a PKCS12 file.
func encryptedPEM(t *testing.T, encoder *pkcs12.Encoder, c testca.Certificate) []byte {
	store, err := encoder.Encode(c.TLS.PrivateKey, c.TLS.Leaf, nil, password)
	require.NoError(t, err)
	shroudedKeyBag, err := asn1.Marshal(asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 2})
	require.NoError(t, err)
	_, rest, _ := bytes.Cut(store, shroudedKeyBag)
	var bag asn1.RawValue
	_, err = asn1.Unmarshal(rest, &bag)
	require.NoError(t, err)
	return pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: bag.Bytes})
}

func TestKeyPairs(t *testing.T) {
	ca, otherCA := testca.New(t), testca.NewNamed(t, "other")
	c := ca.Issue(t, "alice")
	chain := slices.Concat(c.CertPEM, ca.CertPEM)
	sec1, err := x509.MarshalECPrivateKey(c.TLS.PrivateKey.(*ecdsa.PrivateKey))
	require.NoError(t, err)
	sec1PEM := pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: sec1})
	unordered, err := pkcs12.Modern.Encode(c.TLS.PrivateKey, otherCA.TLS.Leaf,
		[]*x509.Certificate{ca.TLS.Leaf, c.TLS.Leaf, ca.TLS.Leaf}, password)
	require.NoError(t, err)
	for name, tc := range map[string]struct {
		data        []byte
		isEncrypted bool
	}{
		"PKCS #8":        {slices.Concat(c.KeyPEM, chain), false},
		"SEC 1":          {slices.Concat(chain, sec1PEM), false},
		"no line breaks": {bytes.ReplaceAll(slices.Concat(c.KeyPEM, chain), []byte("\n"), nil), false},
		"PBES2":          {slices.Concat(encryptedPEM(t, pkcs12.Modern, c), chain), true},
		"PBE-SHA1-3DES":  {slices.Concat(encryptedPEM(t, pkcs12.LegacyDES, c), chain), true},
		"PKCS12":         {unordered, true},
	} {
		t.Run(name, func(t *testing.T) {
			pairs, loadErr := keystore.KeyPairs(tc.data, password, "")
			require.NoError(t, loadErr)
			require.Len(t, pairs, 1)
			require.Equal(t, [][]byte{c.TLS.Leaf.Raw, ca.TLS.Leaf.Raw}, pairs[0].Certificate)
			if tc.isEncrypted {
				for _, wrong := range []string{"", "wrong"} {
					_, loadErr = keystore.KeyPairs(tc.data, wrong, "")
					require.ErrorIs(t, loadErr, keystore.ErrPassword)
				}
			}
		})
	}
	for want, data := range map[string][]byte{
		"does not match":          slices.Concat(ca.KeyPEM, chain),
		"contains 2 private keys": slices.Concat(c.KeyPEM, ca.KeyPEM, chain),
		"contains no certificate": c.KeyPEM,
		"JCEKS is not supported":  []byte("\xce\xce\xce\xce"),
		"not JKS or PEM":          nil,
		"traditional key encryption is not supported": pem.EncodeToMemory(
			&pem.Block{Type: "RSA PRIVATE KEY", Headers: map[string]string{"DEK-Info": "AES-128-CBC,00"}}),
	} {
		_, err = keystore.KeyPairs(data, password, "")
		require.ErrorContains(t, err, want)
		require.NotErrorIs(t, err, keystore.ErrPassword)
	}
}

func TestTrustedCertificates(t *testing.T) {
	ca := testca.New(t).TLS.Leaf
	store := jks.New()
	for alias, der := range map[string][]byte{"ca": ca.Raw, "rejected by crypto/x509": {0}} {
		require.NoError(t, store.SetTrustedCertificateEntry(alias,
			jks.TrustedCertificateEntry{Certificate: jks.Certificate{Type: "X.509", Content: der}}))
	}
	var asJKS bytes.Buffer
	require.NoError(t, store.Store(&asJKS, []byte(password)))
	unprotected, err := pkcs12.Passwordless.EncodeTrustStore([]*x509.Certificate{ca}, "")
	require.NoError(t, err)
	for _, data := range [][]byte{asJKS.Bytes(), unprotected} {
		for _, valid := range []string{password, ""} {
			trusted, loadErr := keystore.TrustedCertificates(data, valid)
			require.NoError(t, loadErr)
			require.Equal(t, []*x509.Certificate{ca}, trusted)
		}
	}
	_, err = keystore.TrustedCertificates(asJKS.Bytes(), "wrong")
	require.ErrorIs(t, err, keystore.ErrPassword)
}

func TestVerifyServer(t *testing.T) {
	ca := testca.New(t)
	for _, tc := range []struct {
		cert    testca.Certificate
		host    string
		isValid bool
	}{
		{ca.Issue(t, "x", "kafka.test"), "kafka.test", true},
		{ca.Issue(t, "kafka.test"), "KAFKA.test", true},
		{ca.Issue(t, "*.kafka.test", "10.0.0.1"), "b1.kafka.test", true},
		{ca.Issue(t, "kafka.test", "other.test"), "kafka.test", false},
		{ca.Issue(t, "10.0.0.1"), "10.0.0.1", false},
		{ca.Issue(t, "x"), "", true},
		{testca.New(t).Issue(t, "x"), "", false},
	} {
		err := keystore.VerifyServer([]*x509.Certificate{tc.cert.TLS.Leaf}, ca.Pool(), tc.host)
		require.Equal(t, tc.isValid, err == nil, "%v for %q: %v", tc.cert.TLS.Leaf.Subject, tc.host, err)
	}
}
