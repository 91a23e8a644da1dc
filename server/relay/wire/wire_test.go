package wire

import (
	"bytes"
	"io"
	"net"
	"testing"

	relayv1 "github.com/walbridge/walbridge/proto/walbridge/relay/v1"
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
	if err := to.Expect(KindHandshake, &handshake); err != nil || len(handshake.Zones) != 2 {
		t.Fatalf("%v, %v", &handshake, err)
	}
	kind, n, err := to.Next()
	if err != nil || !kind.Is(KindRequest) || n > len(long)/10 {
		t.Fatalf("kind %d, %d bytes, %v: want a request that is compressed", kind, n, err)
	}
	if got, err := to.ReadDecompressed(kind, n); err != nil || !bytes.Equal(got, long) {
		t.Fatalf("%d bytes, %v", len(got), err)
	}
	for range 2 {
		kind, n, err := to.Next()
		var got bytes.Buffer
		if err == nil {
			err = to.CopyTo(&got, n)
		}
		if err != nil || kind != KindInline || !bytes.Equal(got.Bytes(), long) {
			t.Fatalf("kind %d, %d bytes, %v", kind, got.Len(), err)
		}
	}
}

func FuzzNext(f *testing.F) {
	f.Add([]byte{byte(KindHeartbeat), 0, 0, 0, 0, byte(KindRequest), 0, 0, 0, 2, 'h', 'i'})
	f.Add([]byte{byte(KindPointers) | compressed, 0, 0, 0, 4, 3, 8, 'a', 'b'})
	f.Add([]byte{byte(KindRequest), 0x7f, 0xff, 0xff, 0xff})
	f.Fuzz(func(_ *testing.T, b []byte) {
		c := New(reader{Reader: bytes.NewReader(b)})
		for {
			kind, n, err := c.Next()
			if err != nil || n > len(b) {
				return
			}
			if _, err := c.ReadDecompressed(kind, n); err != nil {
				return
			}
		}
	})
}
