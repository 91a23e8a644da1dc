package kafkaclient_test

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/kafkaclient"
)

// authority returns a self-signed certificate for the host kafka, not for 127.0.0.1.
func authority(t *testing.T) (pair tls.Certificate, cert *x509.Certificate, asPEM string) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), DNSNames: []string{"kafka"},
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	cert, err = x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	asPEM = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})) +
		string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}))
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, cert, asPEM
}

func write(t *testing.T, name string, content []byte) string {
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// jks returns a trust store and a key store in Java's old format.
func jks(t *testing.T, pair tls.Certificate) (trust, keys []byte) {
	private, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	certificate := keystore.Certificate{Type: "X.509", Content: pair.Certificate[0]}
	trusted, own := keystore.New(), keystore.New()
	err = errors.Join(
		trusted.SetTrustedCertificateEntry("ca", keystore.TrustedCertificateEntry{CreationTime: time.Now(), Certificate: certificate}),
		own.SetPrivateKeyEntry("me", keystore.PrivateKeyEntry{
			CreationTime: time.Now(), PrivateKey: private, CertificateChain: []keystore.Certificate{certificate},
		}, []byte("changeit")))
	var t1, k1 bytes.Buffer
	if err := errors.Join(err, trusted.Store(&t1, []byte("changeit")), own.Store(&k1, []byte("changeit"))); err != nil {
		t.Fatal(err)
	}
	return t1.Bytes(), k1.Bytes()
}

// It gets a token with its secret, and shows that to the brokers.
func TestOAuth(t *testing.T) {
	issuer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if id, secret, _ := r.BasicAuth(); id != "alice" || secret != "wonderland" || r.FormValue("scope") != "kafka" {
			http.Error(w, "who are you?", http.StatusUnauthorized)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"access_token": "rabbit", "token_type": "Bearer", "expires_in": 60}`)
	}))
	defer issuer.Close()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	cluster.ControlKey(kmsg.SASLHandshake.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		return r.ResponseKind(), nil, true
	})
	cluster.ControlKey(kmsg.SASLAuthenticate.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		response := r.ResponseKind().(*kmsg.SASLAuthenticateResponse)
		if !bytes.Contains(r.(*kmsg.SASLAuthenticateRequest).SASLAuthBytes, []byte("auth=Bearer rabbit\x01")) {
			response.ErrorCode = kerr.SaslAuthenticationFailed.Code
		}
		return response, nil, true
	})
	for secret, ok := range map[string]bool{"wonderland": true, "looking-glass": false} {
		client, err := kafkaclient.New(cluster.ListenAddrs()[0], write(t, "client.properties", []byte(
			"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url="+issuer.URL+
				"\nsasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required "+
				`clientId="alice" clientSecret="`+secret+`" scope="kafka";`)))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		if err := client.Ping(ctx); (err == nil) != ok {
			t.Errorf("with %s: %v", secret, err)
		}
	}
}

const login = `org.apache.kafka.common.security.scram.ScramLoginModule required \
  username="alice" password="won\\"der land;";`

// The client connects with the same file as Kafka's own tools.
func TestClientProperties(t *testing.T) {
	pair, cert, asPEM := authority(t)
	trust, err := pkcs12.Modern.EncodeTrustStore([]*x509.Certificate{cert}, "changeit")
	if err != nil {
		t.Fatal(err)
	}
	keys, err := pkcs12.Modern.Encode(pair.PrivateKey, cert, nil, "changeit")
	if err != nil {
		t.Fatal(err)
	}
	oldTrust, oldKeys := jks(t, pair)
	clients := x509.NewCertPool()
	clients.AddCert(cert)
	mutual := kfake.TLS(&tls.Config{Certificates: []tls.Certificate{pair}, ClientCAs: clients, ClientAuth: tls.RequireAndVerifyClientCert})
	const anyHost = "ssl.endpoint.identification.algorithm=\n"
	inline := strings.ReplaceAll(asPEM, "\n", "\\n")
	for _, tc := range []struct {
		name       string
		cluster    []kfake.Opt
		properties string
		refused    string // part of the error, if it cannot connect
	}{
		{name: "nothing is wanted", properties: "# acks=all\nclient.id=me\n"},
		{name: "a password", cluster: []kfake.Opt{kfake.EnableSASL(), kfake.User("SCRAM-SHA-256", "alice", `won"der land;`)},
			properties: "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config=" + login},
		{name: "a plain password", cluster: []kfake.Opt{kfake.EnableSASL(), kfake.User("PLAIN", "alice", `won"der land;`)},
			properties: "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=" + login},
		{name: "TLS with PKCS12", cluster: []kfake.Opt{mutual},
			properties: "security.protocol=SSL\nssl.truststore.password=changeit\nssl.keystore.password=changeit\n" + anyHost +
				"ssl.truststore.location=" + write(t, "trust.jks", trust) + "\nssl.keystore.location=" + write(t, "keys.jks", keys)},
		{name: "TLS with JKS", cluster: []kfake.Opt{mutual},
			properties: "security.protocol=SSL\nssl.truststore.password=changeit\nssl.keystore.password=changeit\n" + anyHost +
				"ssl.truststore.location=" + write(t, "trust.jks", oldTrust) + "\nssl.keystore.location=" + write(t, "keys.jks", oldKeys)},
		{name: "TLS with PEM", cluster: []kfake.Opt{mutual},
			properties: "security.protocol=SSL\nssl.truststore.type=PEM\nssl.keystore.type=PEM\n" + anyHost +
				"ssl.truststore.certificates=" + inline + "\nssl.keystore.location=" + write(t, "keys.pem", []byte(asPEM))},
		{name: "another host's certificate", cluster: []kfake.Opt{mutual}, refused: "127.0.0.1",
			properties: "security.protocol=SSL\nssl.truststore.certificates=" + inline + "\nssl.keystore.key=" + inline},
	} {
		t.Run(tc.name, func(t *testing.T) {
			cluster, err := kfake.NewCluster(append(tc.cluster, kfake.NumBrokers(1))...)
			if err != nil {
				t.Fatal(err)
			}
			defer cluster.Close()
			client, err := kafkaclient.New(strings.Join(cluster.ListenAddrs(), ", "), write(t, "client.properties", []byte(tc.properties)))
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			err = client.Ping(ctx)
			if (err == nil) != (tc.refused == "") || err != nil && !strings.Contains(err.Error(), tc.refused) {
				t.Errorf("got %v, want %q", err, tc.refused)
			}
		})
	}
}

func TestMistakes(t *testing.T) {
	old := write(t, "old.jks", []byte{0xfe, 0xed, 0xfe, 0xed, 0, 0, 0, 2})
	for _, tc := range []struct{ servers, properties, want string }{
		{"broker-1", "", `"broker-1": must be host:port`},
		{"broker-1:9092,", "", `"": must be host:port`},
		{"b:1", "security.protocol=TLS", "security.protocol=TLS: must be one of PLAINTEXT"},
		{"b:1", "security.protocol=SASL_SSL", "sasl.mechanism=GSSAPI: must be PLAIN"},
		{"b:1", "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN", "sasl.jaas.config: must have username"},
		{"b:1", "security.protocol=SASL_SSL\nsasl.mechanism=OAUTHBEARER", "sasl.oauthbearer.token.endpoint.url: must"},
		{"b:1", "security.protocol=SSL\nssl.truststore.location=/nonexistent", "ssl.truststore.location: open /nonexistent"},
		{"b:1", "security.protocol=SSL\nssl.truststore.location=" + old, "is ssl.truststore.password right?"},
		{"b:1", "security.protocol=SSL\nssl.keystore.type=BKS\nssl.keystore.location=" + write(t, "x", nil), "must be PEM, PKCS12 or JKS"},
		{"b:1", "security.protocol=SSL\nssl.truststore.certificates=x", "ssl.truststore.certificates: contains no certificate"},
	} {
		_, err := kafkaclient.New(tc.servers, write(t, "client.properties", []byte(tc.properties)))
		if err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s, %q: got %v, want %q", tc.servers, tc.properties, err, tc.want)
		}
	}
	if _, err := kafkaclient.New("b:1", "/nonexistent.properties"); err == nil || !strings.Contains(err.Error(), "/nonexistent.properties") {
		t.Errorf("no file: %v", err)
	}
}
