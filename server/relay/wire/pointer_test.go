package wire

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/integration/harness/sim"
	relayv1 "github.com/walbridge/walbridge/proto/walbridge/relay/v1"
	"github.com/walbridge/walbridge/server/frame"
)

func object(zone string, n byte) Object {
	return Object{Zone: zone, ID: frame.ObjectID{Broker: 3, Incarnation: 7, ULID: [16]byte{15: n}}}
}

// Any set of pointers reconstructs the original response.
func TestResponseRoundTrip(t *testing.T) {
	random := rand.New(rand.NewPCG(sim.Seed(t), 0))
	for range 60 {
		response := make([]byte, random.IntN(200_000))
		_, _ = rand.NewChaCha8([32]byte{byte(random.Uint32())}).Read(response)
		store := map[Object][]byte{object("a", 1): nil, object("a", 2): nil, object("b", 1): nil}
		var pointers []Pointer
		for at := 0; at < len(response); {
			at += random.IntN(5000) * random.IntN(2)
			n := 1 + random.IntN(20_000)
			if at+n > len(response) {
				break
			}
			o := []Object{object("a", 1), object("a", 2), object("b", 1)}[random.IntN(3)]
			store[o] = append(store[o], make([]byte, random.IntN(3)*random.IntN(100_000))...)
			pointers = append(pointers, Pointer{At: at, Length: n, Object: o, Position: int64(len(store[o]))})
			store[o] = append(store[o], response[at:at+n]...)
			at += n
		}
		encoded, err := proto.Marshal(EncodeResponse(response, pointers))
		require.NoError(t, err)
		var m relayv1.Response
		require.NoError(t, proto.Unmarshal(encoded, &m))
		got, missing, err := DecodeResponse(&m, 3, bytes.Repeat([]byte{0xff}, len(response)), len(response))
		require.NoError(t, err)
		total := 0
		for _, r := range coalescing.Reads(missing) {
			require.NoError(t, r.Extract(got, store[r.Object][r.Position:][:r.Length]))
			total += len(r.Pointers)
		}
		require.Equal(t, len(pointers), total, "pointers read")
		require.True(t, bytes.Equal(response, got), "the rebuilt response differs")
		_, err = VerifyDigest(&m, got, missing)
		require.NoError(t, err)
		m.Digest, m.DigestKey = nil, nil
		_, err = VerifyDigest(&m, got, missing)
		require.Equal(t, len(pointers) > 0, errors.Is(err, frame.ErrAuthentication), "without a digest: %v", err)
	}
}

const maxGap = 48 << 10

var coalescing = Coalescing{MaxGap: maxGap, MaxWaste: 0.2}

func TestCoalesceReads(t *testing.T) {
	at := func(o Object, position int64, n int) Pointer {
		return Pointer{Object: o, Position: position, Length: n}
	}
	reads := coalescing.Reads([]Pointer{
		at(object("a", 1), 500_000, 10), at(object("a", 1), 0, 4000), at(object("a", 2), 0, 5),
		at(object("a", 1), 5000, 1000), at(object("a", 1), 7000, 100), at(object("b", 1), 100, 5),
	})
	require.Len(t, reads, 5)
	require.Equal(t, 6000, reads[0].Length)
	require.Len(t, reads[0].Pointers, 2)
}

func FuzzDecode(f *testing.F) {
	response := bytes.Repeat([]byte("a response with some batches in it"), 4)
	encoded, _ := proto.Marshal(EncodeResponse(response, []Pointer{
		{At: 2, Length: 8, Object: object("a", 1), Position: 100},
		{At: 16, Length: 4, Object: object("a", 1), Position: 7},
		{At: 30, Length: 70, Object: object("a", 1), Position: 120, Encryption: &Encryption{}, Batches: 1},
	}))
	f.Add(encoded)
	f.Fuzz(func(t *testing.T, b []byte) {
		var m relayv1.Response
		if proto.Unmarshal(b, &m) != nil {
			return
		}
		response, pointers, err := DecodeResponse(&m, 1, nil, 1<<20)
		if err != nil {
			return
		}
		for _, r := range coalescing.Reads(pointers) {
			for _, p := range r.Pointers {
				require.GreaterOrEqual(t, p.Position, r.Position)
				require.LessOrEqual(t, p.End(), r.Position+int64(r.Length))
			}
			_ = r.Extract(response, append(bytes.Clone(b), make([]byte, r.Length)...)[:r.Length]) // It must not panic.
		}
		_, _ = VerifyDigest(&m, response, pointers)
	})
}
