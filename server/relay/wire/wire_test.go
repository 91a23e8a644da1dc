package wire

import (
	"bytes"
	"errors"
	"io"
	"net"
	"testing"

	"github.com/klauspost/compress/s2"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	relayv1 "github.com/walbridge/walbridge/proto/walbridge/relay/v1"
	"github.com/walbridge/walbridge/server/relay/buffer"
)

// reader is a read-only net.Conn.
type reader struct {
	net.Conn
	io.Reader
}

func (r reader) Read(p []byte) (int, error) { return r.Reader.Read(p) }

func TestMessages(t *testing.T) {
	a, b := net.Pipe()
	from, to := New(a), New(b)
	defer a.Close()
	long := bytes.Repeat([]byte("followers fetch "), 10_000)
	go func() {
		_ = from.Send(KindHandshake, &relayv1.Handshake{ClusterId: "c", Zones: []string{"a", "b"}})
		_ = from.SendBytes(KindRequest, long)
		_ = from.SendInline(long)
		_ = from.CopyInline(bytes.NewReader(long), len(long))
	}()
	var handshake relayv1.Handshake
	require.NoError(t, to.Expect(KindHandshake, &handshake))
	require.Len(t, handshake.Zones, 2)
	for _, want := range []Kind{KindRequest | compressed, KindInline, KindInline} {
		kind, n, err := to.Next()
		require.NoError(t, err)
		require.Equal(t, want, kind)
		got, err := to.ReadPayload(kind, n, buffer.NewBudget(1<<20))
		require.NoError(t, err)
		require.Equal(t, long, got.Bytes)
	}
}

func TestSizeLimits(t *testing.T) {
	for kind, limit := range map[Kind]int{
		KindHandshake: 4 << 10, KindHeartbeat: 16 << 10, KindResend: 16 << 10, KindAck: 4 << 20, KindRequest: 8 << 20,
		KindPointers: 64 << 20, KindRequest | compressed: 1 << 20, KindPointers | compressed: 1 << 20,
	} {
		_, _, err := New(reader{Reader: bytes.NewReader(header(kind, limit))}).Next()
		require.NoError(t, err)
		_, _, err = New(reader{Reader: bytes.NewReader(header(kind, limit+1))}).Next()
		require.ErrorContains(t, err, "exceeds the limit")
	}
	_, _, err := New(reader{Reader: bytes.NewReader(header(KindResend|compressed, 0))}).Next()
	require.ErrorContains(t, err, "invalid message of kind")
	_, err = decompress(s2.Encode(nil, make([]byte, 1<<20+1)), buffer.NewBudget(64<<20))
	require.ErrorContains(t, err, "exceeds the limit")
}

// FuzzNext compares the framing with a direct reading of the input. Whatever the input, the budget must be returned.
func FuzzNext(f *testing.F) {
	message := func(kind Kind, b []byte) []byte { return append(header(kind, len(b)), b...) }
	handshake, _ := proto.Marshal(&relayv1.Handshake{Version: 1, ClusterId: "c", Zones: []string{"a"}})
	f.Add(append(message(KindHandshake, handshake), message(KindRequest, []byte("hi"))...))
	f.Add(append(message(KindPointers|compressed, s2.Encode(nil, make([]byte, 100_000))), message(KindResend, nil)...))
	f.Add(message(KindRequest|compressed, s2.Encode(nil, make([]byte, 20_000))))
	f.Add(header(KindRequest, 30_000))
	control := map[Kind]proto.Message{
		KindHandshake: &relayv1.Handshake{}, KindAck: &relayv1.Ack{}, KindHeartbeat: &relayv1.Heartbeat{},
		KindResend: &relayv1.Resend{},
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		const size = 64 << 10
		c, budget := New(reader{Reader: bytes.NewReader(b)}), buffer.NewBudget(size)
		for {
			kind, n, err := c.next()
			if err != nil {
				break
			}
			require.Equal(t, header(kind, n), b[:headerSize])
			var got *buffer.Buffer
			if m := control[kind]; m != nil {
				err = c.ReadMessage(n, m)
			} else {
				got, err = c.ReadPayload(kind, n, budget)
			}
			if err != nil && !errors.Is(err, buffer.ErrExhausted) {
				break
			}
			want := b[headerSize : headerSize+n]
			if b = b[headerSize+n:]; got != nil {
				if kind&compressed != 0 {
					want, _ = s2.Decode(nil, want)
				}
				require.True(t, bytes.Equal(want, got.Bytes))
				got.Free()
			}
		}
		require.True(t, budget.TryAcquire(size), "the budget has leaked")
	})
}
