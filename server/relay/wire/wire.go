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
	Hello    Kind = 1 // relayv1.Handshake
	Welcome  Kind = 2 // relayv1.Ack
	Beat     Kind = 3 // relayv1.Heartbeat; the response is a KindAck
	Request  Kind = 4 // a Kafka request
	Raw      Kind = 5 // a Kafka response
	Pointers Kind = 6 // relayv1.Response
	Resend   Kind = 7 // relayv1.Resend; the response is a KindInline
)

// compressed is the bit in Kind that marks an S2-compressed payload.
const compressed = 0x80

// Payload limits in bytes: MaxMessage for buffered messages, MaxInline for inline responses, which can be streamed.
const (
	MaxMessage = 64 << 20
	MaxRaw     = 1 << 31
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
	if kind == Raw {
		limit = MaxRaw
	}
	if k := kind &^ compressed; k < Hello || k > Resend || length > limit {
		return 0, 0, fmt.Errorf("message of kind %d and %d bytes", kind, length)
	}
	c.count(headerSize + length)
	return kind, length, nil
}

// ReadPayload reads the current payload. The result is valid until the next read.
func (c *Conn) Bytes(length int) ([]byte, error) {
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
const maxGreeting = 64 << 10

// Expect reads the next message into m. It must be of the given kind, uncompressed and at most 64 KiB.
func (c *Conn) Expect(want Kind, m proto.Message) error {
	return c.ExpectUpTo(want, maxGreeting, m)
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
	return c.Message(kind, length, m)
}

// ReadMessage unmarshals the current payload into m.
func (c *Conn) Message(kind Kind, length int, m proto.Message) error {
	b, err := c.Plain(kind, length)
	if err != nil {
		return err
	}
	return proto.Unmarshal(b, m)
}

// ReadDecompressed is like ReadPayload, but decompresses the payload if needed.
func (c *Conn) Plain(kind Kind, length int) ([]byte, error) {
	b, err := c.Bytes(length)
	if err != nil || kind&compressed == 0 {
		return b, err
	}
	n, err := s2.DecodedLen(b)
	if err != nil || n > MaxMessage {
		return nil, fmt.Errorf("compressed message of %d bytes: %w", n, errors.Join(err, errTooLong))
	}
	return s2.Decode(nil, b)
}

var errTooLong = fmt.Errorf("at most %d are taken", MaxMessage)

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
	const worthIt, longest = 256, 1 << 20 // What is longer carries records, which producers compress.
	if len(b) >= worthIt && len(b) <= longest {
		if short := s2.Encode(nil, b); len(short) < len(b)*9/10 {
			kind, b = kind|compressed, short
		}
	}
	return c.send(kind, b)
}

// SendInline writes an unmodified Kafka response.
func (c *Conn) SendRaw(b []byte) error { return c.send(Raw, b) }

func (c *Conn) send(kind Kind, b []byte) error {
	c.count(headerSize + len(b))
	return write(c.Conn, header(kind, len(b)), b)
}

// CopyInline streams a Kafka response of the given length from r.
func (c *Conn) CopyRaw(r io.Reader, length int) error {
	c.count(headerSize + length)
	if _, err := c.Write(header(Raw, length)); err != nil {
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
		return nil, fmt.Errorf("request of %d bytes, at most %d", n, limit)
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
		return 0, fmt.Errorf("message of %d bytes", n)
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
	const long = 64 << 10
	if _, ok := w.(*net.TCPConn); !ok && len(b) < long {
		_, err := w.Write(append(header, b...))
		return err
	}
	buffers := net.Buffers{header, b}
	_, err := buffers.WriteTo(w)
	return err
}
