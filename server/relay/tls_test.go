package relay_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"math/big"
	"net"
	"regexp"
	"testing"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/server/relay/cost"
	"github.com/walbridge/walbridge/server/relay/relaytest"
)

// authority signs certificates for addresses.
type authority struct {
	t    *testing.T
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newAuthority(t *testing.T) *authority {
	a := &authority{t: t}
	a.cert, a.key = a.sign(&x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign})
	return a
}

// sign makes a certificate, which signs itself if there is no other yet.
func (a *authority) sign(c *x509.Certificate) (*x509.Certificate, *ecdsa.PrivateKey) {
	c.SerialNumber, c.NotAfter = big.NewInt(time.Now().UnixNano()), time.Now().Add(time.Hour)
	c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		a.t.Fatal(err)
	}
	parent, signer := a.cert, a.key
	if parent == nil {
		parent, signer = c, key
	}
	der, err := x509.CreateCertificate(rand.Reader, c, parent, key.Public(), signer)
	if err != nil {
		a.t.Fatal(err)
	}
	signed, err := x509.ParseCertificate(der)
	if err != nil {
		a.t.Fatal(err)
	}
	return signed, key
}

// of returns what the host with the address has.
func (a *authority) of(ip string) *tls.Config {
	cert, key := a.sign(&x509.Certificate{IPAddresses: []net.IP{net.ParseIP(ip)}})
	pool := x509.NewCertPool()
	pool.AddCert(a.cert)
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{cert.Raw}, PrivateKey: key}}, ClientCAs: pool}
}

func TestTLS(t *testing.T) {
	c := startTLS(t, 2, newAuthority(t).of, mem.New(mem.Options{}))
	f := connect(t, c.Hosts[1], 1)
	for i := range int64(10) {
		exchange(t, c.Hosts[0], f, i*10, 0)
	}
	if stored, _ := way(c.Hosts[0], ""); stored != 140_000 {
		t.Errorf("%d bytes went through the store", stored)
	}
}

// Other services may have certificates for the same hosts.
func TestCertificateOfAnotherService(t *testing.T) {
	a := newAuthority(t)
	c, err := relaytest.Start(relaytest.Options{
		Hosts: 2, TLS: a.of, Subjects: regexp.MustCompile("^CN=broker$"), Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
		Zones:  []backends.Zone{{Name: "a", Bucket: mem.New(mem.Options{})}},
		Policy: cost.Policy{Requests: 1000, MinObjectSize: 1, Linger: time.Second}, StoreTimeout: time.Second,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	awaitDirect(t, c.Hosts[1], "relay.peer_subjects")
}

// A certificate of the right authority is not enough: it has to be that of the follower's host.
func TestCertificateOfAnotherHost(t *testing.T) {
	a := newAuthority(t)
	c := startTLS(t, 2, func(ip string) *tls.Config {
		if ip == "127.0.0.2" {
			return a.of("127.0.0.9")
		}
		return a.of(ip)
	}, mem.New(mem.Options{}))
	awaitDirect(t, c.Hosts[1], "certificate of the daemon of broker 2")
}
