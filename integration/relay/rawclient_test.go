//go:build integration

package relay_test

import (
	"crypto/tls"
	"encoding/binary"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/testca"
)

// rawClient is one SASL_SSL connection that writes requests without waiting for responses. Real clients limit their
// in-flight requests, and hide protocol violations by reconnecting. Its client ID is the test's name.
type rawClient struct {
	*tls.Conn
	t        *testing.T
	sent     []kmsg.Request // indexed by correlation ID
	received int
}

func dialRaw(t *testing.T, address string, ca *testca.CA) *rawClient {
	t.Helper()
	dialer := tls.Dialer{Config: &tls.Config{RootCAs: ca.Pool()}}
	conn, err := dialer.DialContext(fixture.Deadline(t, time.Minute), "tcp", address)
	require.NoError(t, err)
	c := &rawClient{Conn: conn.(*tls.Conn), t: t}
	t.Cleanup(func() { _ = c.NetConn().Close() })
	c.send(saslHandshake)
	c.authenticate()
	return c
}

var saslHandshake = &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"}

// authenticate completes the authentication that saslHandshake has started.
func (c *rawClient) authenticate() {
	c.t.Helper()
	require.NoError(c.t, kerr.ErrorForCode(c.receive().(*kmsg.SASLHandshakeResponse).ErrorCode))
	c.send(&kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: []byte("\x00" + fixture.User + "\x00" + fixture.Password)})
	require.NoError(c.t, kerr.ErrorForCode(c.receive().(*kmsg.SASLAuthenticateResponse).ErrorCode))
}

// send writes the requests at once, so that small ones share a TLS record.
func (c *rawClient) send(requests ...kmsg.Request) {
	c.t.Helper()
	formatter := kmsg.NewRequestFormatter(kmsg.FormatterClientID(c.t.Name()))
	var encoded []byte
	for _, request := range requests {
		encoded = append(encoded, formatter.AppendRequest(nil, request, int32(len(c.sent)))...)
		c.sent = append(c.sent, request)
	}
	require.NoError(c.t, c.SetDeadline(time.Now().Add(2*time.Minute)))
	_, err := c.Write(encoded)
	require.NoError(c.t, err)
}

// receive returns the response to the oldest unanswered request, or nil if that is a produce request with acks=0.
func (c *rawClient) receive() kmsg.Response {
	c.t.Helper()
	id, request := c.received, c.sent[c.received]
	c.received++
	if produce, ok := request.(*kmsg.ProduceRequest); ok && produce.Acks == 0 {
		return nil
	}
	var header struct{ Size, CorrelationID int32 }
	require.NoError(c.t, binary.Read(c, binary.BigEndian, &header), "response %d", id)
	require.EqualValues(c.t, id, header.CorrelationID, "correlation ID")
	body := make([]byte, header.Size-4)
	_, err := io.ReadFull(c, body)
	require.NoError(c.t, err)
	response := request.ResponseKind()
	if response.IsFlexible() {
		body = body[1:] // The header has no tagged fields.
	}
	require.NoError(c.t, response.ReadFrom(body))
	return response
}

// recordBatch returns a batch of one record with a value of the given size.
func recordBatch(size int) []byte {
	record := kmsg.Record{Value: make([]byte, size)}
	record.Length = int32(len(record.AppendTo(nil)) - 1)
	now := time.Now().UnixMilli()
	batch := kmsg.RecordBatch{
		Magic: 2, FirstTimestamp: now, MaxTimestamp: now, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
		NumRecords: 1, Records: record.AppendTo(nil),
	}
	const lengthEnd, crcEnd = 12, 21
	encoded := batch.AppendTo(nil)
	batch.Length, batch.CRC = int32(len(encoded)-lengthEnd), int32(backends.Checksum(encoded[crcEnd:]))
	return batch.AppendTo(nil)
}
