// Package wire implements the protocol between daemons: message framing, and Fetch responses encoded with pointers.
//
// A message is a one-byte kind, a four-byte big-endian length and a payload. The payload is a Kafka request or
// response, or a protobuf message, and may be compressed with S2.
package wire

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"net"

	"github.com/klauspost/compress/s2"
	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/server/connlimit"
	"github.com/walbridge/walbridge/server/relay/buffer"
)

// Kind is a message type.
type Kind byte

// Message kinds and their payloads.
const (
	KindHandshake Kind = 1 // relayv1.Handshake
	KindAck       Kind = 2 // relayv1.Ack
	KindHeartbeat Kind = 3 // relayv1.Heartbeat; the response is a KindAck
	KindRequest   Kind = 4 // a Kafka request
	KindInline    Kind = 5 // a Kafka response
	KindPointers  Kind = 6 // relayv1.Response
	KindResend    Kind = 7 // relayv1.Resend; the response is a KindInline
)

// compressed is the bit in Kind that marks an S2-compressed payload.
const compressed = 0x80

// Payload limits in bytes.
const (
	// MaxRequest suffices for a Fetch request with 150,000 partitions.
	MaxRequest = 8 << 20
	// MaxMessage bounds a buffered response, and MaxInline one that is streamed.
	MaxMessage = 64 << 20
	MaxInline  = 1 << 31
	// maxAck leaves room for the routes, and matches gRPC's default limit for the message to the agent.
	maxAck     = 4 << 20
	maxControl = 16 << 10
	// maxHandshake is small because the sender may be unauthenticated.
	maxHandshake = 4 << 10
	// maxCompressed bounds a compressed payload, before and after decompression. Larger payloads are mostly records,
	// which producers compress.
	maxCompressed = 1 << 20
)

// maxPayload holds the limit of each valid kind.
var maxPayload = [256]int{
	KindHandshake: maxHandshake, KindAck: maxAck, KindHeartbeat: maxControl, KindResend: maxControl,
	KindRequest: MaxRequest, KindRequest | compressed: maxCompressed,
	KindPointers: MaxMessage, KindPointers | compressed: maxCompressed,
	KindInline: MaxInline,
}

// Truncate shortens a free-form text, such as an error message, so that it fits into any message.
func Truncate(text string) string { return fmt.Sprintf("%.1500s", text) }

const headerSize = 5

// Conn reads and writes messages. One goroutine may read while another writes.
type Conn struct {
	net.Conn
	// Count, if set, is called with the size of each message sent or received, including its header.
	Count func(bytes int)
	in    *bufio.Reader
}

func (c *Conn) count(n int) {
	if c.Count != nil {
		c.Count(n)
	}
}

// New returns a Conn that uses c. It allocates little until Next is called, because the peer may be unauthenticated.
func New(c net.Conn) *Conn { return &Conn{Conn: c, in: bufio.NewReaderSize(c, 1<<10)} }

// Next reads a message header and checks the length against the limit of its kind. The caller must consume the payload
// before calling Next again. Next can be repeated after a timeout.
func (c *Conn) Next() (kind Kind, length int, err error) {
	c.in = bufio.NewReaderSize(c.in, 64<<10) // Has no effect after the first call.
	return c.next()
}

func (c *Conn) next() (kind Kind, length int, err error) {
	h, err := c.in.Peek(headerSize)
	if err != nil {
		return 0, 0, err
	}
	kind, length = Kind(h[0]), int(binary.BigEndian.Uint32(h[1:]))
	if limit := maxPayload[kind]; limit == 0 {
		return 0, 0, fmt.Errorf("invalid message of kind %d", kind)
	} else if length > limit {
		return 0, 0, fmt.Errorf("message of kind %d and %d bytes exceeds the limit of %d", kind, length, limit)
	}
	c.count(headerSize + length)
	_, err = c.in.Discard(headerSize)
	return kind, length, err
}

// Read reads from the current payload. The caller must not read beyond it.
func (c *Conn) Read(p []byte) (int, error) { return c.in.Read(p) }

// CopyTo streams the current payload to w.
func (c *Conn) CopyTo(w io.Writer, length int) error {
	_, err := io.CopyN(w, c.in, int64(length))
	return err
}

// ReadPayload reads and decompresses the current payload into a buffer, which the caller must free. If the budget is
// exhausted, it discards the payload and returns buffer.ErrExhausted.
func (c *Conn) ReadPayload(kind Kind, length int, budget *buffer.Budget) (*buffer.Buffer, error) {
	payload, err := budget.Get(length)
	if err != nil {
		_, discardErr := c.in.Discard(length)
		return nil, cmp.Or(discardErr, err)
	}
	if _, err = io.ReadFull(c.in, payload.Bytes); err != nil {
		payload.Free()
		return nil, err
	}
	if kind&compressed == 0 {
		return payload, nil
	}
	defer payload.Free()
	return decompress(payload.Bytes, budget)
}

func decompress(b []byte, budget *buffer.Budget) (*buffer.Buffer, error) {
	n, err := s2.DecodedLen(b)
	if err != nil {
		return nil, err
	}
	if n > maxCompressed {
		return nil, fmt.Errorf("compressed message of %d bytes exceeds the limit of %d", n, maxCompressed)
	}
	decoded, err := budget.Get(n)
	if err != nil {
		return nil, err
	}
	if _, err = s2.Decode(decoded.Bytes, b); err != nil {
		decoded.Free()
		return nil, err
	}
	return decoded, nil
}

// Expect reads the next message into m. It must be of the given kind: a handshake, ack, heartbeat or resend request.
func (c *Conn) Expect(want Kind, m proto.Message) error {
	kind, length, err := c.next()
	if err != nil {
		return err
	}
	if kind != want {
		return fmt.Errorf("message of kind %d, want %d", kind, want)
	}
	return c.ReadMessage(length, m)
}

// ReadMessage unmarshals the current payload into m. It takes no budget, so it is only for the kinds of Expect.
func (c *Conn) ReadMessage(length int, m proto.Message) error {
	b := make([]byte, length)
	if _, err := io.ReadFull(c.in, b); err != nil {
		return err
	}
	return proto.Unmarshal(b, m)
}

// Is reports whether kind is k, compressed or not.
func (kind Kind) Is(k Kind) bool { return kind&^compressed == k }

// Send writes a protobuf message, uncompressed.
func (c *Conn) Send(kind Kind, m proto.Message) error {
	b, err := proto.Marshal(m)
	if err != nil {
		return err
	}
	return c.send(kind, b)
}

// SendBytes writes a request or pointers, compressed if that saves more than 10 %.
func (c *Conn) SendBytes(kind Kind, b []byte) error {
	const minSize = 256
	if len(b) >= minSize && len(b) <= maxCompressed {
		if encoded := s2.Encode(nil, b); len(encoded) < len(b)*9/10 {
			kind, b = kind|compressed, encoded
		}
	}
	return c.send(kind, b)
}

// SendInline writes an unmodified Kafka response.
func (c *Conn) SendInline(b []byte) error { return c.send(KindInline, b) }

func (c *Conn) send(kind Kind, b []byte) error {
	c.count(headerSize + len(b))
	return write(c.Conn, header(kind, len(b)), b)
}

// CopyInline streams a Kafka response of the given length from r.
func (c *Conn) CopyInline(r io.Reader, length int) error {
	c.count(headerSize + length)
	if _, err := c.Write(header(KindInline, length)); err != nil {
		return err
	}
	_, err := io.CopyN(c.Conn, r, int64(length))
	return err
}

func header(kind Kind, length int) []byte {
	return binary.BigEndian.AppendUint32([]byte{byte(kind)}, uint32(length))
}

// ReadKafka reads a Kafka message of at most limit bytes into a buffer, which the caller must free. It strips the
// length prefix.
func ReadKafka(r *bufio.Reader, limit int, budget *buffer.Budget) (*buffer.Buffer, error) {
	n, err := ReadKafkaLength(r)
	if err != nil {
		return nil, err
	}
	if n > limit {
		return nil, fmt.Errorf("request of %d bytes exceeds the limit of %d", n, limit)
	}
	message, err := budget.Get(n)
	if err != nil {
		return nil, err
	}
	if _, err = io.ReadFull(r, message.Bytes); err != nil {
		message.Free()
		return nil, err
	}
	return message, nil
}

// ReadKafkaLength reads the length prefix of a Kafka message.
func ReadKafkaLength(r *bufio.Reader) (int, error) {
	var h [4]byte
	if _, err := io.ReadFull(r, h[:]); err != nil {
		return 0, err
	}
	n := int32(binary.BigEndian.Uint32(h[:]))
	if n < 0 {
		return 0, fmt.Errorf("invalid Kafka message length %d", n)
	}
	return int(n), nil
}

// WriteKafka writes a Kafka message with its length prefix.
func WriteKafka(w io.Writer, b []byte) error {
	return write(w, KafkaLength(len(b)), b)
}

// KafkaLength returns the length prefix for a Kafka message of n bytes.
func KafkaLength(n int) []byte { return binary.BigEndian.AppendUint32(nil, uint32(n)) }

// write sends header and payload together: with writev over TCP, and otherwise in one Write if the payload is small,
// which avoids a separate TLS record for the header.
func write(w io.Writer, header, b []byte) error {
	const maxCopy = 64 << 10
	if limited, ok := w.(*connlimit.Conn); ok {
		w = limited.Conn
	}
	if _, ok := w.(*net.TCPConn); !ok && len(b) < maxCopy {
		_, err := w.Write(append(header, b...))
		return err
	}
	buffers := net.Buffers{header, b}
	_, err := buffers.WriteTo(w)
	return err
}
