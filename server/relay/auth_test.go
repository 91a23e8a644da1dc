package relay_test

import (
	"bytes"
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/integration/harness/testca"
	relayv1 "github.com/walbridge/walbridge/proto/walbridge/relay/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/peerauth"
	"github.com/walbridge/walbridge/server/relay/relaytest"
	"github.com/walbridge/walbridge/server/relay/wire"
)

const secret = "bm90IHJhbmRvbSwgYnV0IG9mIHRoZSByaWdodCBzaXpl"

func hostOf(broker int32) string { return fmt.Sprintf("127.0.0.%d", broker) }

// keystore returns what the agent of a TLS broker sends.
func keystore(ca *testca.CA, certificates ...testca.Certificate) *walbridgev1.Credentials {
	c := &walbridgev1.Credentials{VerifyHostname: true, TrustedCertificates: ca.TLS.Certificate}
	for _, certificate := range certificates {
		key, _ := pem.Decode(certificate.KeyPEM)
		c.KeyPairs = append(c.KeyPairs,
			&walbridgev1.KeyPair{CertificateChain: certificate.TLS.Certificate, PrivateKey: key.Bytes})
	}
	return c
}

// security gives the brokers a shared secret, or a certificate each. Use its apply method as a cluster option.
type security struct {
	t        *testing.T
	protocol string
	ca       *testca.CA // created in the bubble, whose clock starts in 2000
}

func (s *security) apply(o *relaytest.Options) {
	s.ca = testca.New(s.t)
	o.Protocol, o.Credentials = s.protocol, func(broker int32) *walbridgev1.Credentials {
		if !s.usesTLS() {
			return &walbridgev1.Credentials{Secret: secret}
		}
		return keystore(s.ca, s.issue(broker))
	}
}

func (s *security) usesTLS() bool { return strings.HasSuffix(s.protocol, "SSL") }

// issue returns a new key with a certificate that has the broker's subject, host and CA.
func (s *security) issue(broker int32) testca.Certificate {
	return s.ca.Issue(s.t, fmt.Sprint("broker-", broker), hostOf(broker))
}

// impostors returns the TLS configurations of processes that claim to be a broker's daemon. Nil is plaintext.
func (s *security) impostors(f *fixture, broker int32) []*tls.Config {
	keys := []tls.Certificate{s.issue(broker).TLS}
	if s.usesTLS() {
		stolen := f.Hosts[broker-1].Metadata.Credentials.KeyPairs[0].CertificateChain
		keys = append(keys, tls.Certificate{Certificate: stolen, PrivateKey: keys[0].PrivateKey})
	}
	configs := []*tls.Config{nil, {InsecureSkipVerify: true}}
	for _, key := range keys {
		configs = append(configs, &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{key}})
	}
	return configs
}

func (f *fixture) setCredentials(h *relaytest.Host, c *walbridgev1.Credentials) {
	require.NoError(f.t, h.SetCredentials(c))
	f.report(h)
}

// forbidRequests fails the test if a request reaches the leader's broker.
func (f *fixture) forbidRequests() {
	respond := func(int32) []byte {
		f.t.Error("a request reached the broker")
		return relaytest.Response(0)
	}
	f.leader.Respond.Store(&respond)
}

// tryAsFollower connects to the leader's daemon from broker 2's host. It returns the error of the handshake, or sends a
// request and returns nil.
func (f *fixture) tryAsFollower(config *tls.Config) error {
	w, ack := f.sendHandshake(config, func(*relayv1.Handshake) {}), &relayv1.Ack{}
	defer w.Close()
	_ = w.SendBytes(wire.KindRequest, relaytest.FetchRequest(2)[4:]) // An impostor does not wait for the response.
	err := w.Expect(wire.KindAck, ack)
	if err == nil && ack.Error != "" {
		err = fmt.Errorf("rejected: %s", ack.Error)
	}
	advance(time.Second)
	return err
}

// TestPeerImpersonation covers the daemon's side. FetcherConnectionsTest and RelayClientTest check that the agent sends
// nothing to an impostor on the loopback port or the Unix socket.
func TestPeerImpersonation(t *testing.T) {
	for _, protocol := range []string{"SSL", "SASL_SSL", "SASL_PLAINTEXT"} {
		s := &security{t: t, protocol: protocol}
		runCluster(t, protocol+"/relay port/as the leader", func(t *testing.T, f *fixture) {
			require.Equal(t, fetchBytes, f.fetchNext())
			// Only the daemon's port changes hands. Its link stays up, so the next fetcher reaches the impostor.
			for _, config := range s.impostors(f, 1) {
				l, err := f.network.Listen(f.leader.Relay.Status().Listen)
				require.NoError(t, err)
				var connections, received int64
				var served sync.WaitGroup
				served.Go(func() {
					for c, acceptErr := l.Accept(); acceptErr == nil; c, acceptErr = l.Accept() {
						if connections++; config != nil {
							c = tls.Server(c, config)
						}
						_ = wire.New(c).Send(wire.KindAck, &relayv1.Ack{Version: 1})
						_ = wire.New(c).SendInline(relaytest.Response(0, relaytest.Batch(0, 100)))
						b, _ := io.ReadAll(c)
						if config != nil || bytes.Contains(b, []byte(relaytest.ClusterID)) { // Not just a ClientHello.
							received += int64(len(b))
						}
						_ = c.Close()
					}
				})
				_, err = f.connect(f.follower).Fetch(2)
				require.Error(t, err)
				advance(0)
				require.NoError(t, l.Close())
				served.Wait()
				require.Positive(t, connections)
				require.Zero(t, received)
				advance(2 * time.Second)
			}
		}, s.apply)

		runCluster(t, protocol+"/relay port/as the follower", func(t *testing.T, f *fixture) {
			f.forbidRequests()
			for _, config := range s.impostors(f, 2) {
				require.Error(t, f.tryAsFollower(config))
			}
			require.Contains(t, strings.Join(scrape(f.leader), "\n"), `connections_rejected_total{reason="unauthenticated"}`)
			require.Equal(t, fetchBytes, f.fetchNext(), "the real follower is unaffected")
		}, s.apply)

		runCluster(t, protocol+"/loopback port", func(t *testing.T, f *fixture) {
			f.forbidRequests()
			require.NoError(t, f.follower.AwaitLeaders(1))
			issue := func() *walbridgev1.ConnectResponse {
				r, err := f.follower.Agent.Connect(t.Context(), &walbridgev1.ConnectRequest{Leader: 1})
				require.NoError(t, err)
				return r
			}
			expired := issue()
			advance(time.Second)
			used, pending := issue(), issue()
			_, err := f.follower.Redeem(used)
			require.NoError(t, err)
			for _, ticket := range [][]byte{expired.Ticket, used.Ticket, used.Proof, pending.Proof, nil} {
				forged := &walbridgev1.ConnectResponse{
					Port: pending.Port, Ticket: slices.Concat(ticket, relaytest.FetchRequest(2)), Proof: []byte{0},
				}
				_, err = f.follower.Redeem(forged)
				require.ErrorIs(t, err, io.EOF, "the daemon must not send a byte")
			}
			_, err = f.follower.Redeem(pending)
			require.NoError(t, err)
		}, s.apply)
	}

	// The impostor would otherwise fetch with the principal of the leader.
	s := &security{t: t, protocol: "SSL"}
	runCluster(t, "SSL/on the port of a crashed broker", func(t *testing.T, f *fixture) {
		f.forbidRequests()
		impostor := s.ca.Issue(t, "another service", hostOf(2))
		require.NoError(t, f.follower.SetCredentials(keystore(s.ca, impostor)))
		config := &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{impostor.TLS}}
		for range 18 { // Twice the default broker.session.timeout.ms.
			require.ErrorContains(t, f.tryAsFollower(config), "subject has changed")
		}
		f.leader.Metadata.Brokers[1].Fenced = true
		f.report(f.leader)
		for range 120 {
			require.ErrorContains(t, f.tryAsFollower(config), "fenced")
		}
	}, s.apply)
}

func TestSharedSecret(t *testing.T) {
	for reason, follower := range map[string]string{
		"requires a shared secret": "", "shorter than 43": "password", "secrets differ": strings.ToUpper(secret),
	} {
		runCluster(t, reason, func(t *testing.T, f *fixture) {
			advance(time.Second)
			require.Contains(t, peer(f.follower).FallbackReason, reason)
			_, err := f.follower.Connect(1)
			require.ErrorContains(t, err, "walbridge.relay.secret")

			f.setCredentials(f.follower, &walbridgev1.Credentials{Secret: secret})
			require.Equal(t, fetchBytes, f.fetchNext())
			require.True(t, f.follower.Relay.Status().Authentication.SharedSecret)
		}, func(o *relaytest.Options) {
			o.Protocol, o.Credentials = "SASL_PLAINTEXT", func(broker int32) *walbridgev1.Credentials {
				return &walbridgev1.Credentials{Secret: []string{secret, follower}[broker-1]}
			}
		})
	}
	runCluster(t, "replaces the address check of PLAINTEXT", func(t *testing.T, f *fixture) {
		f.leader.Metadata.Brokers[1].Host = "127.0.0.9"
		f.report(f.leader)
		require.Equal(t, fetchBytes, f.fetchNext())
	}, (&security{t: t, protocol: "PLAINTEXT"}).apply)

	_, err := peerauth.NewCredentials("SASL_FUTURE", relaytest.ClusterID, nil)
	require.Error(t, err, "an unknown protocol must not run unauthenticated")
}

// The follower's daemon verifies the leader's listener as its broker would.
func TestCertificateVerification(t *testing.T) {
	s := &security{t: t, protocol: "SASL_SSL"}
	for reason, leader := range map[string]func() testca.Certificate{
		"unknown authority": func() testca.Certificate { return testca.New(t).Issue(t, "broker-1", hostOf(1)) },
		"not 127.0.0.1":     func() testca.Certificate { return s.ca.Issue(t, "broker-1", hostOf(9)) },
	} {
		runCluster(t, reason, func(t *testing.T, f *fixture) {
			f.setCredentials(f.leader, keystore(s.ca, leader()))
			advance(time.Second)
			f.requireFetchFails(reason)
		}, s.apply)
	}
	runCluster(t, "the pinned certificate loses its CA", func(t *testing.T, f *fixture) {
		c := proto.CloneOf(f.follower.Metadata.Credentials)
		c.TrustedCertificates = testca.New(t).TLS.Certificate
		f.setCredentials(f.follower, c)
		f.requireFetchFails("unknown authority")
	}, s.apply)
	runCluster(t, "several keys", func(t *testing.T, f *fixture) {
		advance(time.Second)
		for _, h := range f.Hosts {
			f.setCredentials(h, keystore(s.ca, s.ca.Issue(t, "unused"), s.issue(h.ID)))
		}
		require.Equal(t, fetchBytes, f.fetchNext())
		require.Equal(t, "CN=broker-1", f.leader.Relay.Status().Authentication.Subject)
	}, s.apply)
}

func TestCertificateRotation(t *testing.T) {
	s := &security{t: t, protocol: "SSL"}
	runCluster(t, "same subject", func(t *testing.T, f *fixture) {
		f.fetchNext()
		advance(time.Second)
		for _, h := range f.Hosts {
			f.setCredentials(h, keystore(s.ca, s.issue(h.ID)))
		}
		require.Equal(t, fetchBytes, f.fetchNext(), "open connections are unaffected")
		f.connect(f.follower)
		require.Equal(t, fetchBytes, f.fetchNext())

		expiry := time.Now().Add(7 * 24 * time.Hour)
		require.Equal(t, expiry.Unix(), f.leader.Relay.Status().Authentication.NotAfter.Seconds)
		families, err := f.leader.Metrics.Gather()
		require.NoError(t, err)
		require.Equal(t, "walbridge_certificate_expiry_timestamp_seconds", families[0].GetName())
		require.EqualValues(t, expiry.Unix(), families[0].Metric[0].Gauge.GetValue())
	}, s.apply)
	runCluster(t, "new subject", func(t *testing.T, f *fixture) {
		f.setCredentials(f.follower, keystore(s.ca, s.ca.Issue(t, "renamed", hostOf(2))))
		start := time.Now()
		for _, err := f.tryFetch(relaytest.Response(0)); err != nil; _, err = f.tryFetch(relaytest.Response(0)) {
			require.Less(t, time.Since(start), 62*time.Second, "%v", err)
			advance(time.Second)
			f.fetcher = nil
		}
		require.GreaterOrEqual(t, time.Since(start), time.Minute)
	}, s.apply)
}
