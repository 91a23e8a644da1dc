package relay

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
)

// clientTLS performs the client side of an mTLS handshake with host. Without TLS, it returns c.
func (r *Relay) clientTLS(ctx context.Context, c net.Conn, host string) (net.Conn, error) {
	if r.opts.TLS == nil {
		return c, nil
	}
	t := r.opts.TLS().Clone()
	t.ServerName, t.RootCAs = host, t.ClientCAs
	tlsConn := tls.Client(c, t)
	if err := tlsConn.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("TLS handshake with %s: %w", host, err)
	}
	return tlsConn, nil
}

// serverTLS performs the server side of an mTLS handshake. It verifies only the certificate chain; authenticate checks
// the identity. Without TLS, it returns c.
func (r *Relay) serverTLS(ctx context.Context, c net.Conn) (net.Conn, error) {
	if r.opts.TLS == nil {
		return c, nil
	}
	t := r.opts.TLS().Clone()
	t.ClientAuth = tls.RequireAndVerifyClientCert
	tlsConn := tls.Server(c, t)
	if err := tlsConn.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("TLS handshake: %w", err)
	}
	return tlsConn, nil
}

// verifyPeer checks that a TLS peer's certificate is valid for host and matches subjects, if set. A valid chain is not
// enough, because the CA may also sign for clients and for other services on the same host.
func verifyPeer(c net.Conn, host string, subjects *regexp.Regexp) error {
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
