package peerauth

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"testing"
)

// The expected string is Java's rendering of the same subject.
func TestSubjectMatchesKafkaFormat(t *testing.T) {
	domain := asn1.ObjectIdentifier{0, 9, 2342, 19200300, 100, 1, 25}
	raw, err := asn1.Marshal(pkix.RDNSequence{
		{{Type: domain, Value: "com"}}, {{Type: domain, Value: "a,b"}},
		{{Type: asn1.ObjectIdentifier{2, 5, 4, 11}, Value: "kafka"}},
		{{Type: asn1.ObjectIdentifier{2, 5, 4, 3}, Value: "broker-1"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	got, err := Subject(&x509.Certificate{RawSubject: raw})
	if err != nil || got != `CN=broker-1,OU=kafka,DC=a\,b,DC=com` {
		t.Errorf("%s, %v", got, err)
	}
}
