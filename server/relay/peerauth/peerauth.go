// Package peerauth authenticates peer daemons by address and mTLS certificate, and authorizes their Kafka requests.
package peerauth

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"

	"github.com/walbridge/walbridge/server/relay/kafkaproto"
)

// Client performs the client side of an mTLS handshake with host. If config is nil, it returns c.
func Client(ctx context.Context, config func() *tls.Config, c net.Conn, host string) (net.Conn, error) {
	if config == nil {
		return c, nil
	}
	t := config().Clone()
	t.ServerName, t.RootCAs = host, t.ClientCAs
	tlsConn := tls.Client(c, t)
	if err := tlsConn.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("TLS handshake with %s: %w", host, err)
	}
	return tlsConn, nil
}

// Server performs the server side of an mTLS handshake. It verifies only the certificate chain; VerifyCertificate checks
// the identity. If config is nil, it returns c.
func Server(ctx context.Context, config func() *tls.Config, c net.Conn) (net.Conn, error) {
	if config == nil {
		return c, nil
	}
	t := config().Clone()
	t.ClientAuth = tls.RequireAndVerifyClientCert
	tlsConn := tls.Server(c, t)
	if err := tlsConn.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("TLS handshake: %w", err)
	}
	return tlsConn, nil
}

// VerifyCertificate checks that a TLS peer's certificate is valid for host and matches subjects, if set. A valid chain is not
// enough, because the CA may also sign for clients and for other services on the same host.
func VerifyCertificate(c net.Conn, host string, subjects *regexp.Regexp) error {
	tlsConn, ok := c.(*tls.Conn)
	if !ok {
		return nil
	}
	peers := tlsConn.ConnectionState().PeerCertificates
	if len(peers) == 0 {
		return errors.New("no certificate")
	}
	if subjects != nil {
		subject, err := Subject(peers[0])
		if err != nil {
			return err
		}
		if !subjects.MatchString(subject) {
			return fmt.Errorf("certificate subject %q does not match relay.peer_subjects %s", subject, subjects)
		}
	}
	return peers[0].VerifyHostname(host)
}

// attributeNames lists the attributes that Kafka formats by name but pkix by OID.
var attributeNames = map[string]string{"0.9.2342.19200300.100.1.25": "DC", "0.9.2342.19200300.100.1.1": "UID"}

// Subject formats a certificate's subject as Kafka does. Unlike Certificate.Subject, it does not reorder attributes.
func Subject(c *x509.Certificate) (string, error) {
	var subject pkix.RDNSequence
	if _, err := asn1.Unmarshal(c.RawSubject, &subject); err != nil {
		return "", err
	}
	var parts []string
	for _, part := range slices.Backward(subject) {
		var values []string
		for _, v := range part {
			name := attributeNames[v.Type.String()]
			if name == "" {
				values = append(values, pkix.RDNSequence{{v}}.String())
				continue
			}
			v.Type = asn1.ObjectIdentifier{2, 5, 4, 3} // CN, so that the value is escaped.
			values = append(values, name+strings.TrimPrefix(pkix.RDNSequence{{v}}.String(), "CN"))
		}
		parts = append(parts, strings.Join(values, "+"))
	}
	return strings.Join(parts, ","), nil
}

// VerifyAddress checks that c comes from one of the addresses of the broker's advertised host. ctx limits the DNS lookup.
func VerifyAddress(ctx context.Context, c net.Conn, broker int32, host string) error {
	addrs, err := net.DefaultResolver.LookupIPAddr(ctx, host)
	if err != nil {
		return fmt.Errorf("resolve host of broker %d: %w", broker, err)
	}
	from := c.RemoteAddr()
	remote, ok := from.(*net.TCPAddr)
	if !ok || !slices.ContainsFunc(addrs, func(a net.IPAddr) bool { return a.IP.Equal(remote.IP) }) {
		return fmt.Errorf("broker %d advertises %s but connected from %s", broker, host, from)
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
