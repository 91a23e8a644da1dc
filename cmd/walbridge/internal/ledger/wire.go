package ledger

import "strings"

const (
	// packetHeaderBytes is an IPv4 header and a TCP header with timestamps.
	packetHeaderBytes = 20 + 32
	// acksPerSegment is the rate of packets that only acknowledge full segments: one for every second (RFC 5681).
	acksPerSegment = 0.5
	// acksPerWrite is that rate for small writes. On a busy connection it is 0, because the next message carries the
	// acknowledgement. On a quiet one it is up to 0.5, because the delayed ACK's timer expires first.
	acksPerWrite = 0.25
	// tlsRecordOverhead is the header, nonce and tag of an AES-GCM record in TLS 1.2, in bytes. TLS 1.3 needs 22, and 38
	// with the JDK's padding.
	tlsRecordOverhead = 5 + 8 + 16
	tlsRecordBytes    = 16 << 10
)

// Network describes the links between zones.
type Network struct {
	// MTU is the size of the largest IP packet, in bytes.
	MTU float64
}

// NetworkOf returns the default network of a price list. Google Cloud has an MTU of 1,460. AWS has jumbo frames, which
// also give the lower estimate for an unknown cloud.
func NetworkOf(cloud string) Network {
	if strings.HasPrefix(cloud, "gcp") {
		return Network{MTU: 1460}
	}
	return Network{MTU: 9001}
}

// WireBytes estimates the size of the IP packets that carry the records and the protocol, in both directions. That is
// what a cloud bills. Each write takes one packet, and one TLS record, more than its size fills.
func (n Network) WireBytes(c Counters) float64 {
	payload := c[RecordBytes] + c[ProtocolBytes]
	tlsRecords := c.Share(EncryptedWrites, Writes) * (c[Writes] + payload/tlsRecordBytes)
	payload += tlsRecords * tlsRecordOverhead
	segments := payload / (n.MTU - packetHeaderBytes)
	packets := c[Writes]*(1+acksPerWrite) + segments*(1+acksPerSegment)
	return payload + packets*packetHeaderBytes
}
