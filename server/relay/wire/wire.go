// Package wire implements the protocol between daemons: message framing, and Fetch responses encoded with pointers.
//
// A message is a one-byte kind, a four-byte big-endian length and a payload. The payload is a Kafka request or
// response, or a protobuf message, and may be compressed with S2.
package wire

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/klauspost/compress/s2"
	"google.golang.org/protobuf/proto"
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

// Payload limits in bytes: MaxMessage for buffered messages, MaxInline for inline responses, which can be streamed.
const (
	MaxMessage = 64 << 20
	MaxInline  = 1 << 31
)

const headerSize = 5

// Conn reads and writes messages. One goroutine may read while another writes.
type Conn struct {
	net.Conn
	// Count, if set, is called with the size of each message sent or received, including its header.
	Count   func(bytes int)
	in      *bufio.Reader
	scratch []byte
}

func (c *Conn) count(n int) {
	if c.Count != nil {
		c.Count(n)
	}
}

// New returns a Conn that uses c.
func New(c net.Conn) *Conn { return &Conn{Conn: c, in: bufio.NewReaderSize(c, 64<<10)} }

// Next reads a message header. The caller must consume the payload, with ReadPayload, ReadDecompressed, ReadMessage or
// CopyTo, before calling Next again.
func (c *Conn) Next() (kind Kind, length int, err error) {
	var h [headerSize]byte
	if _, err := io.ReadFull(c.in, h[:]); err != nil {
		return 0, 0, err
	}
	kind, length = Kind(h[0]), int(binary.BigEndian.Uint32(h[1:]))
	limit := MaxMessage
	if kind == KindInline {
		limit = MaxInline
	}
	if k := kind &^ compressed; k < KindHandshake || k > KindResend || length > limit {
		return 0, 0, fmt.Errorf("invalid message of kind %d and %d bytes", kind, length)
	}
	c.count(headerSize + length)
	return kind, length, nil
}

// ReadPayload reads the current payload. The result is valid until the next read.
func (c *Conn) ReadPayload(length int) ([]byte, error) {
	if cap(c.scratch) < length || cap(c.scratch) > 1<<20 && length < cap(c.scratch)/8 {
		c.scratch = make([]byte, length)
	}
	b := c.scratch[:length]
	_, err := io.ReadFull(c.in, b)
	return b, err
}

// CopyTo streams the current payload to w.
func (c *Conn) CopyTo(w io.Writer, length int) error {
	_, err := io.CopyN(w, c.in, int64(length))
	return err
}

// maxHandshake is small because the sender may be unauthenticated.
const maxHandshake = 64 << 10

// Expect reads the next message into m. It must be of the given kind, uncompressed and at most 64 KiB.
func (c *Conn) Expect(want Kind, m proto.Message) error {
	return c.ExpectUpTo(want, maxHandshake, m)
}

// ExpectUpTo is like Expect for a message of at most limit bytes.
func (c *Conn) ExpectUpTo(want Kind, limit int, m proto.Message) error {
	kind, length, err := c.Next()
	if err != nil {
		return err
	}
	if kind != want || length > limit {
		return fmt.Errorf("message of kind %d and %d bytes, want kind %d and at most %d", kind, length, want, limit)
	}
	return c.ReadMessage(kind, length, m)
}

// ReadMessage unmarshals the current payload into m.
func (c *Conn) ReadMessage(kind Kind, length int, m proto.Message) error {
	b, err := c.ReadDecompressed(kind, length)
	if err != nil {
		return err
	}
	return proto.Unmarshal(b, m)
}

// ReadDecompressed is like ReadPayload, but decompresses the payload if needed.
func (c *Conn) ReadDecompressed(kind Kind, length int) ([]byte, error) {
	b, err := c.ReadPayload(length)
	if err != nil || kind&compressed == 0 {
		return b, err
	}
	n, err := s2.DecodedLen(b)
	if err != nil || n > MaxMessage {
		return nil, fmt.Errorf("compressed message of %d bytes: %w", n, errors.Join(err, errTooLong))
	}
	return s2.Decode(nil, b)
}

var errTooLong = fmt.Errorf("limit is %d bytes", MaxMessage)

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

// SendBytes writes a message, compressed if that saves more than 10 %.
func (c *Conn) SendBytes(kind Kind, b []byte) error {
	const minSize, maxSize = 256, 1 << 20 // Larger payloads are mostly records, which producers compress.
	if len(b) >= minSize && len(b) <= maxSize {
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

// ReadKafka reads a Kafka message of at most limit bytes and strips its length prefix. It reuses buf if possible.
func ReadKafka(r *bufio.Reader, buf []byte, limit int) ([]byte, error) {
	n, err := ReadKafkaLength(r)
	if err != nil {
		return nil, err
	}
	if n > limit {
		return nil, fmt.Errorf("request of %d bytes exceeds the limit of %d", n, limit)
	}
	if cap(buf) < n {
		buf = make([]byte, n, n+n/4)
	}
	_, err = io.ReadFull(r, buf[:n])
	return buf[:n], err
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
	if _, ok := w.(*net.TCPConn); !ok && len(b) < maxCopy {
		_, err := w.Write(append(header, b...))
		return err
	}
	buffers := net.Buffers{header, b}
	_, err := buffers.WriteTo(w)
	return err
}
