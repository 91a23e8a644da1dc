package kafkaclient_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/walbridge/walbridge/client/kafkaclient"
	"github.com/walbridge/walbridge/integration/harness/testca"
)

func write(t *testing.T, name string, content []byte) string {
	path := filepath.Join(t.TempDir(), name)
	require.NoError(t, os.WriteFile(path, content, 0o600))
	return path
}

// jks returns a JKS truststore and keystore.
func jks(t *testing.T, ca *testca.CA, pair tls.Certificate) (trust, keys []byte) {
	private, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	require.NoError(t, err)
	certificate := keystore.Certificate{Type: "X.509", Content: pair.Certificate[0]}
	rootCAs, clientCerts := keystore.New(), keystore.New()
	err = errors.Join(
		rootCAs.SetTrustedCertificateEntry("ca", keystore.TrustedCertificateEntry{
			CreationTime: time.Now(), Certificate: keystore.Certificate{Type: "X.509", Content: ca.TLS.Leaf.Raw},
		}),
		clientCerts.SetPrivateKeyEntry("me", keystore.PrivateKeyEntry{
			CreationTime: time.Now(), PrivateKey: private, CertificateChain: []keystore.Certificate{certificate},
		}, []byte("changeit")))
	var t1, k1 bytes.Buffer
	require.NoError(t, errors.Join(err, rootCAs.Store(&t1, []byte("changeit")),
		clientCerts.Store(&k1, []byte("changeit"))))
	return t1.Bytes(), k1.Bytes()
}

// ping connects to the cluster with the given client.properties.
func ping(t *testing.T, cluster *kfake.Cluster, properties string) error {
	servers := strings.Join(cluster.ListenAddrs(), ", ")
	client, err := kafkaclient.New(servers, write(t, "client.properties", []byte(properties)))
	require.NoError(t, err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	return client.Ping(ctx)
}

// A service must use a renewed certificate for its next connection, wherever that is stored.
func TestRenewedCertificate(t *testing.T) {
	ca, expired := testca.New(t), testca.New(t)
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.TLS(&tls.Config{
		Certificates: []tls.Certificate{ca.Issue(t, "broker", "127.0.0.1").TLS}, ClientCAs: ca.Pool(), ClientAuth: tls.RequireAndVerifyClientCert,
	}))
	require.NoError(t, err)
	defer cluster.Close()
	common := "security.protocol=SSL\nssl.keystore.type=PEM\nssl.truststore.location=" + write(t, "ca.pem", ca.CertPEM) + "\n"
	for _, isInline := range []bool{false, true} {
		keystore, properties := write(t, "keystore.pem", nil), write(t, "client.properties", nil)
		issue := func(issuer *testca.CA) {
			certificate := issuer.Issue(t, "exporter")
			pem := string(certificate.KeyPEM) + string(certificate.CertPEM)
			setting := "ssl.keystore.location=" + keystore
			if isInline {
				setting = "ssl.keystore.key=" + strings.ReplaceAll(pem, "\n", `\n`)
			}
			require.NoError(t, os.WriteFile(keystore, []byte(pem), 0o600))
			require.NoError(t, os.WriteFile(properties, []byte(common+setting), 0o600))
		}
		issue(expired)
		client, newErr := kafkaclient.New(cluster.ListenAddrs()[0], properties)
		require.NoError(t, newErr)
		t.Cleanup(client.Close)
		require.Error(t, client.Ping(t.Context()))
		issue(ca)
		require.NoError(t, client.Ping(t.Context()))
	}
}

// An unresolved truststore is empty, which would mean the system's CAs.
func TestReloadRejectsUnresolvedVariable(t *testing.T) {
	ca := testca.New(t)
	serverTLS := &tls.Config{Certificates: []tls.Certificate{ca.Issue(t, "broker", "127.0.0.1").TLS}}
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.TLS(serverTLS))
	require.NoError(t, err)
	defer cluster.Close()
	variables := write(t, "variables", []byte("ca="+write(t, "ca.pem", ca.CertPEM)))
	properties := "security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location=${file:" + variables + ":ca}\n" +
		"config.providers=file\nconfig.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider\n"
	client, err := kafkaclient.New(cluster.ListenAddrs()[0], write(t, "client.properties", []byte(properties)))
	require.NoError(t, err)
	defer client.Close()

	require.NoError(t, os.Remove(variables))
	require.ErrorContains(t, client.Ping(t.Context()), "ssl.truststore.location: ${file:")
}

// A file that is being rewritten can be empty, which would mean the system's CAs.
func TestReloadRejectsChangedProtocol(t *testing.T) {
	ca := testca.New(t)
	serverTLS := &tls.Config{Certificates: []tls.Certificate{ca.Issue(t, "broker", "127.0.0.1").TLS}}
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.TLS(serverTLS))
	require.NoError(t, err)
	defer cluster.Close()
	truststore := "ssl.truststore.location=" + write(t, "ca.pem", ca.CertPEM) + "\n"
	for content, protocol := range map[string]string{"": "PLAINTEXT", truststore + "security.protocol=SASL_SSL": "SASL_SSL"} {
		properties := write(t, "client.properties", []byte(truststore+"security.protocol=SSL"))
		client, newErr := kafkaclient.New(cluster.ListenAddrs()[0], properties)
		require.NoError(t, newErr)
		t.Cleanup(client.Close)

		require.NoError(t, os.WriteFile(properties, []byte(content), 0o600))
		require.ErrorContains(t, client.Ping(t.Context()), "security.protocol has changed from SSL to "+protocol)
		require.NoError(t, os.WriteFile(properties, []byte(truststore+"security.protocol=ssl"), 0o600))
		require.NoError(t, client.Ping(t.Context()))
	}
}

func TestOAuth(t *testing.T) {
	issuer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if id, secret, _ := r.BasicAuth(); id != "alice" || secret != "wonderland" || r.FormValue("scope") != "kafka" {
			http.Error(w, "invalid client", http.StatusUnauthorized)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"access_token": "rabbit", "token_type": "Bearer", "expires_in": 60}`)
	}))
	defer issuer.Close()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	require.NoError(t, err)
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
	properties := "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url=" +
		issuer.URL + "\nsasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule " +
		`required clientId="alice" scope="kafka" clientSecret=`
	require.NoError(t, ping(t, cluster, properties+`"wonderland";`))
	require.Error(t, ping(t, cluster, properties+`"looking-glass";`))
}

const login = `org.apache.kafka.common.security.scram.ScramLoginModule required \
  username="alice" password="won\\"der land;";`

// TestConnect needs no JVM. TestClientProperties in integration/compat has many more variants.
func TestConnect(t *testing.T) {
	ca := testca.New(t)
	cert := ca.Issue(t, "kafka", "kafka") // not valid for 127.0.0.1
	pair, asPEM := cert.TLS, string(cert.CertPEM)+string(cert.KeyPEM)
	trust, err := pkcs12.Modern.EncodeTrustStore([]*x509.Certificate{ca.TLS.Leaf}, "changeit")
	require.NoError(t, err)
	keys, err := pkcs12.Modern.Encode(pair.PrivateKey, pair.Leaf, nil, "changeit")
	require.NoError(t, err)
	jksTrust, jksKeys := jks(t, ca, pair)
	mutual := []kfake.Opt{kfake.TLS(&tls.Config{
		Certificates: []tls.Certificate{pair}, ClientCAs: ca.Pool(), ClientAuth: tls.RequireAndVerifyClientCert,
	})}
	const sslAnyHost = "security.protocol=SSL\nssl.endpoint.identification.algorithm=\n"
	inline := strings.NewReplacer("\n", "\\n").Replace
	trustPEM := "ssl.truststore.certificates=" + inline(string(ca.CertPEM)) + "\n"
	stores := func(trust, keys []byte) string {
		return sslAnyHost + "ssl.truststore.password=changeit\nssl.keystore.password=changeit\n" +
			"ssl.truststore.location=" + write(t, "trust", trust) + "\nssl.keystore.location=" + write(t, "keys", keys)
	}
	for _, tc := range []struct {
		name       string
		cluster    []kfake.Opt
		properties string
		wantErr    string
	}{
		{name: "PLAINTEXT", properties: "# acks=all\nclient.id=me\n"},
		{name: "SCRAM", cluster: []kfake.Opt{kfake.EnableSASL(), kfake.User("SCRAM-SHA-256", "alice", `won"der land;`)},
			properties: "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config=" + login},
		{name: "PLAIN", cluster: []kfake.Opt{kfake.EnableSASL(), kfake.User("PLAIN", "alice", `won"der land;`)},
			properties: "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=" + login},
		{name: "mTLS with PKCS12", cluster: mutual, properties: stores(trust, keys)},
		{name: "mTLS with JKS", cluster: mutual, properties: stores(jksTrust, jksKeys)},
		{name: "mTLS with PEM", cluster: mutual, properties: sslAnyHost + trustPEM + "ssl.truststore.type=PEM\n" +
			"ssl.keystore.type=PEM\nssl.keystore.location=" + write(t, "keys.pem", []byte(asPEM))},
		{name: "hostname mismatch", cluster: mutual, wantErr: "127.0.0.1",
			properties: "security.protocol=SSL\n" + trustPEM + "ssl.keystore.key=" + inline(asPEM)},
	} {
		t.Run(tc.name, func(t *testing.T) {
			cluster, err := kfake.NewCluster(append(tc.cluster, kfake.NumBrokers(1))...)
			require.NoError(t, err)
			defer cluster.Close()
			if err = ping(t, cluster, tc.properties); tc.wantErr == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, tc.wantErr)
			}
		})
	}
}

func TestInvalidProperties(t *testing.T) {
	t.Setenv("KAFKA_OPTS", "")
	truncatedJKS := write(t, "old.jks", []byte{0xfe, 0xed, 0xfe, 0xed, 0, 0, 0, 2})
	for _, tc := range []struct{ servers, properties, want string }{
		{"broker-1", "", `"broker-1": must be host:port`},
		{" , ", "", "must be host:port"},
		{"b:1", "security.protocol=TLS", "security.protocol=TLS: must be one of PLAINTEXT"},
		{"b:1", "security.protocol=SASL_SSL", "sasl.mechanism=GSSAPI is not supported"},
		{"b:1", "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN", "sasl.jaas.config: must be set"},
		{"b:1", "security.protocol=SSL\nssl.enabled.protocols=TLSv1.1", "TLSv1.1 is not supported"},
		{"b:1", "security.protocol=SASL_SSL\nsasl.mechanism=OAUTHBEARER\nsasl.jaas.config=" + login,
			"ScramLoginModule is not supported with OAUTHBEARER"},
		{"b:1", "security.protocol=SSL\nssl.truststore.location=/nonexistent",
			"ssl.truststore.location: open /nonexistent"},
		{"b:1", "security.protocol=SSL\nssl.truststore.location=" + truncatedJKS, "check ssl.truststore.password"},
		{"b:1", "security.protocol=SSL\nssl.keystore.type=BKS\nssl.keystore.location=" + write(t, "x", nil),
			"ssl.keystore.type=BKS is not supported"},
		{"b:1", "security.protocol=SSL\nssl.truststore.certificates=x",
			"ssl.truststore.certificates: must be PEM"},
	} {
		_, err := kafkaclient.New(tc.servers, write(t, "client.properties", []byte(tc.properties)))
		require.ErrorContains(t, err, tc.want)
	}
	_, err := kafkaclient.New("b:1", "/nonexistent.properties")
	require.ErrorContains(t, err, "/nonexistent.properties")
}

func TestSilentBootstrapServersAreSkipped(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	require.NoError(t, err)
	defer cluster.Close()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer silent.Close()
	client, err := kafkaclient.New(strings.Repeat(silent.Addr().String()+",", 20)+cluster.ListenAddrs()[0], "")
	require.NoError(t, err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	_, err = kmsg.NewPtrMetadataRequest().RequestWith(ctx, client)
	require.NoError(t, err)
}
