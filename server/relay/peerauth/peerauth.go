// Package peerauth authenticates peer daemons with TLS 1.3 and pinned keys, and authorizes their Kafka requests.
//
// If the inter-broker listener uses TLS, a daemon must hold the key of the certificate that its broker's listener
// presents. Otherwise it must hold the key that is derived from the cluster's shared secret. Only a PLAINTEXT cluster
// may have no secret; its daemons check the source address instead. See ADR 27.
package peerauth

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/keystore"
	"github.com/walbridge/walbridge/server/relay/kafkaproto"
)

const (
	// LookupTimeout bounds an operation that includes a DNS lookup. Resolvers try their second server after 5 s.
	LookupTimeout = 10 * time.Second
	// probeInterval limits the probes of a broker's listener, which unauthenticated peers can trigger.
	probeInterval = time.Second
	// subjectChangeDelay is how long an unfenced broker's listener must present a new subject before it is accepted.
	// After a crash, another process can bind the port until broker.session.timeout.ms expires, by default after 9 s.
	subjectChangeDelay = time.Minute
	// addressTTL is the JVM's default for cached DNS lookups.
	addressTTL = 30 * time.Second
)

// Authenticator authenticates peer daemons. It caches the certificates and addresses of their brokers, and is safe for
// concurrent use.
type Authenticator struct {
	// Dial connects to a broker's advertised host and port.
	Dial func(ctx context.Context, address string) (net.Conn, error)

	listeners sync.Map // *listener by listenerKey
}

type listenerKey struct {
	broker  int32
	address string
}

// listener is the cached state of one broker's inter-broker listener.
type listener struct {
	// pinned is the verified chain that the last probe returned, if it was accepted.
	pinned   atomic.Pointer[[]*x509.Certificate]
	resolved atomic.Pointer[resolvedHost]

	// probing is a lock for the fields below. Unlike a mutex, waiting for it can be canceled.
	probing  chan struct{}
	probedAt time.Time
	probeErr error
	// subject is the last accepted subject. Since changedAt, every probe has returned another one.
	subject   []byte
	changedAt time.Time
}

type resolvedHost struct {
	addrs []net.IPAddr
	at    time.Time
}

// Address returns the advertised host and port of a broker.
func Address(broker *walbridgev1.BrokerEndpoint) string {
	return net.JoinHostPort(broker.GetHost(), strconv.Itoa(int(broker.GetPort())))
}

func (a *Authenticator) listenerOf(broker *walbridgev1.BrokerEndpoint) *listener {
	key := listenerKey{broker.GetBrokerId(), Address(broker)}
	l, _ := a.listeners.LoadOrStore(key, &listener{probing: make(chan struct{}, 1)})
	return l.(*listener)
}

// Client secures a connection to the leader's daemon and authenticates that daemon. Without credentials, it returns
// conn. The caller sets the connection's deadline.
func (a *Authenticator) Client(
	ctx context.Context, c *Credentials, conn net.Conn, self, leader *walbridgev1.BrokerEndpoint,
) (net.Conn, error) {
	if c == nil {
		return conn, nil
	}
	conn, err := a.handshake(ctx, c, conn, self, tls.Client)
	if err != nil {
		return nil, err
	}
	if err := a.Verify(ctx, c, conn, leader); err != nil {
		return nil, err
	}
	return conn, nil
}

// Server secures a connection from a follower's daemon, which is unauthenticated until Verify succeeds. Without
// credentials, it returns conn. The caller sets the connection's deadline.
func (a *Authenticator) Server(
	ctx context.Context, c *Credentials, conn net.Conn, self *walbridgev1.BrokerEndpoint,
) (net.Conn, error) {
	if c == nil {
		return conn, nil
	}
	return a.handshake(ctx, c, conn, self, tls.Server)
}

// handshake proves the daemon's key to the peer, and makes the peer prove some key.
func (a *Authenticator) handshake(ctx context.Context, c *Credentials, conn net.Conn, self *walbridgev1.BrokerEndpoint,
	side func(net.Conn, *tls.Config) *tls.Conn,
) (net.Conn, error) {
	if c.own.Load() == nil { // The broker's key manager selects among several keys.
		leaf, err := a.match(ctx, c, self, func(leaf *x509.Certificate) bool { return c.find(leaf) != nil })
		if err != nil {
			return nil, err
		}
		c.own.Store(c.find(leaf))
	}
	t := side(conn, &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{*c.own.Load()}, SessionTicketsDisabled: true,
		InsecureSkipVerify: true, ClientAuth: tls.RequireAnyClientCert, // Verify compares the key with the pinned one.
	})
	if err := t.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("TLS handshake: %w", err)
	}
	return t, nil
}

// Verify checks that conn, which is the result of Server, is connected to the broker's daemon. It takes up to
// LookupTimeout if the broker's certificate or address is not cached.
func (a *Authenticator) Verify(
	ctx context.Context, c *Credentials, conn net.Conn, broker *walbridgev1.BrokerEndpoint,
) error {
	if c == nil {
		return a.verifyAddress(ctx, conn, broker)
	}
	peer := conn.(*tls.Conn).ConnectionState().PeerCertificates[0]
	if c.roots == nil {
		if c.find(peer) == nil {
			return fmt.Errorf("authentication failed: the shared secrets differ: %s", secretRemedy)
		}
		return nil
	}
	_, err := a.match(ctx, c, broker, func(leaf *x509.Certificate) bool { return sameKey(leaf, peer) })
	return err
}

var errWrongKey = errors.New("the daemon does not hold the key of the listener's certificate")

// match returns the certificate of a broker's listener if it is trusted and matches. If the cached one does not, the
// broker may have a new one, so match probes the listener.
func (a *Authenticator) match(
	ctx context.Context, c *Credentials, broker *walbridgev1.BrokerEndpoint, matches func(*x509.Certificate) bool,
) (leaf *x509.Certificate, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("authentication failed: broker %d at %s: %w", broker.GetBrokerId(), Address(broker), err)
		}
	}()
	l := a.listenerOf(broker)
	// The chain may have expired or lost its CA since the probe.
	if chain := l.pinned.Load(); chain != nil && matches((*chain)[0]) && c.verifyChain(*chain, broker) == nil {
		return (*chain)[0], nil
	}
	if broker.GetFenced() {
		return nil, errors.New("the broker is fenced, so another process may own its port")
	}
	ctx, cancel := context.WithTimeout(ctx, LookupTimeout)
	defer cancel()
	select {
	case l.probing <- struct{}{}:
		defer func() { <-l.probing }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if time.Since(l.probedAt) >= probeInterval {
		chain, probeErr := a.probe(ctx, c, broker)
		l.record(chain, probeErr, time.Now())
	}
	if l.probeErr != nil {
		return nil, l.probeErr
	}
	chain := *l.pinned.Load()
	if !matches(chain[0]) {
		return nil, errWrongKey
	}
	return chain[0], c.verifyChain(chain, broker)
}

// record stores the result of a probe. A failure keeps the pinned chain, which unauthenticated peers must not evict.
func (l *listener) record(chain []*x509.Certificate, err error, now time.Time) {
	if err != nil || l.changedAt.IsZero() || now.Sub(l.probedAt) > LookupTimeout {
		l.changedAt = now
	}
	if l.probedAt, l.probeErr = now, err; err != nil {
		return
	}
	// The subject is the broker's principal. A follower with another one may lack the permissions of the leader's.
	if l.subject != nil && !bytes.Equal(l.subject, chain[0].RawSubject) && now.Sub(l.changedAt) < subjectChangeDelay {
		l.probeErr = fmt.Errorf("the certificate's subject has changed to %q, which is accepted after %v",
			chain[0].Subject, subjectChangeDelay)
		return
	}
	l.subject, l.changedAt = chain[0].RawSubject, time.Time{}
	l.pinned.Store(&chain)
}

// probe returns the verified chain of a broker's inter-broker listener. It sends no Kafka request.
func (a *Authenticator) probe(
	ctx context.Context, c *Credentials, broker *walbridgev1.BrokerEndpoint,
) ([]*x509.Certificate, error) {
	conn, err := a.Dial(ctx, Address(broker))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	t, err := c.handshakeWithBroker(ctx, conn, broker.GetHost())
	if err != nil {
		return nil, err
	}
	defer t.Close()
	chain := t.ConnectionState().PeerCertificates
	return chain, c.verifyChain(chain, broker)
}

// verifyChain verifies a listener's chain as the local broker's replica fetchers do.
func (c *Credentials) verifyChain(chain []*x509.Certificate, broker *walbridgev1.BrokerEndpoint) error {
	if !c.verifyHostname {
		return keystore.VerifyServer(chain, c.roots, "")
	}
	return keystore.VerifyServer(chain, c.roots, broker.GetHost())
}

// verifyAddress checks that conn comes from one of the addresses of the broker's advertised host.
func (a *Authenticator) verifyAddress(ctx context.Context, conn net.Conn, broker *walbridgev1.BrokerEndpoint) error {
	from, l := conn.RemoteAddr().(*net.TCPAddr), a.listenerOf(broker)
	isSource := func(addr net.IPAddr) bool { return addr.IP.Equal(from.IP) }
	if r := l.resolved.Load(); r != nil && time.Since(r.at) < addressTTL && slices.ContainsFunc(r.addrs, isSource) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, LookupTimeout)
	defer cancel()
	addrs, err := net.DefaultResolver.LookupIPAddr(ctx, broker.GetHost())
	if err != nil {
		return fmt.Errorf("resolve host of broker %d: %w", broker.GetBrokerId(), err)
	}
	l.resolved.Store(&resolvedHost{addrs, time.Now()})
	if !slices.ContainsFunc(addrs, isSource) {
		return fmt.Errorf("authentication failed: broker %d advertises %s but connected from %s; "+
			"behind NAT or on a multi-homed host, %s", broker.GetBrokerId(), broker.GetHost(), from.IP, secretRemedy)
	}
	return nil
}

// Authorize rejects any request that the given broker's replica fetcher would not send.
func Authorize(r kafkaproto.Request, broker int32) error {
	switch r.API {
	case kafkaproto.Fetch:
		if r.Replica != broker {
			return fmt.Errorf("fetch by replica %d over a connection of broker %d", r.Replica, broker)
		}
		return nil
	case kafkaproto.ListOffsets, kafkaproto.SaslHandshake, kafkaproto.ApiVersions, kafkaproto.OffsetForLeaderEpoch,
		kafkaproto.SaslAuthenticate:
		return nil
	}
	return fmt.Errorf("API key %d is not allowed for replica fetchers", r.API)
}
