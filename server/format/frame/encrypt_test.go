package frame

import (
	"bytes"
	"crypto/subtle"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
)

var secretBatch = segmenttest.BatchOf([]byte("secret"), 0, 1, 1, 1)

func relayedSection(b []byte) Section {
	return section(&framev1.Entry{TopicId: bytes.Repeat([]byte{1}, 16), Relayed: true}, b)
}

// encrypt returns the data and the key of a frame with three equal batches in two sections.
func encrypt(t testing.TB) ([]byte, *Key) {
	f, key, err := EncodeEncrypted(sampleIdentity, []Section{
		relayedSection(secretBatch), relayedSection(slices.Repeat(secretBatch, 2)),
	})
	require.NoError(t, err)
	require.Equal(t, backends.Checksum(f.Bytes), f.CRC32C)
	require.True(t, decode(t, f.Bytes).Index.Entries[1].Encrypted)
	require.False(t, bytes.Contains(f.Bytes, []byte("secret")) || bytes.Contains(f.Bytes, key[:]))
	return f.Bytes[f.Header.IndexEnd():], &key
}

func TestAnyRunOfBatchesCanBeDecrypted(t *testing.T) {
	data, key := encrypt(t)
	stored := len(secretBatch) + EncryptionOverhead
	for from := range 3 {
		for to := from + 1; to <= 3; to++ {
			src := bytes.Clone(data[from*stored : to*stored])
			got, err := NewDecrypter(key).Decrypt(src[:0], src, int64(from*stored))
			require.NoError(t, err)
			require.Equal(t, slices.Repeat(secretBatch, to-from), got)
		}
	}
}

// Equal batches have equal ciphertexts exactly if they share key and nonce.
func TestNoncesDoNotRepeat(t *testing.T) {
	seen := map[string]bool{}
	for range 10 {
		data, _ := encrypt(t)
		for batch := range slices.Chunk(data, len(secretBatch)+EncryptionOverhead) {
			seen[string(batch)] = true
		}
	}
	require.Len(t, seen, 30)
}

func TestDecryptRejectsChanges(t *testing.T) {
	data, key := encrypt(t)
	other, _ := encrypt(t)
	stored := len(secretBatch) + EncryptionOverhead
	changes := [][]byte{other, slices.Concat(data[stored:], data[:stored]), data[:len(data)-1], slices.Concat(data, data[:stored])}
	for _, changed := range bitFlips(data) {
		changes = append(changes, changed)
	}
	for i, changed := range changes {
		_, err := NewDecrypter(key).Decrypt(nil, bytes.Clone(changed), 0)
		require.ErrorIs(t, err, ErrAuthentication, "change %d", i)
	}
}

// FuzzDecrypt reads a range of a frame that a bucket writer has modified with mask. Only whole, unmodified batches at
// their own position may be accepted.
func FuzzDecrypt(f *testing.F) {
	data, key := encrypt(f)
	stored := len(secretBatch) + EncryptionOverhead
	f.Add([]byte{}, uint8(stored), uint8(stored), uint8(stored))
	f.Add([]byte{0, 0, 0, 1}, uint8(0), uint8(0), uint8(2*stored))
	f.Fuzz(func(t *testing.T, mask []byte, from, position, read uint8) {
		original := data[min(int(from), len(data)):min(int(from)+int(read), len(data))]
		src := bytes.Clone(original)
		subtle.XORBytes(src, src, mask)
		_ = checkEncrypted(src) // It must not panic.
		batches := len(src) / stored
		isValid := len(src)%stored == 0 && bytes.Equal(src, original) &&
			(batches == 0 || from == position && int(from)%stored == 0)
		if dst, err := NewDecrypter(key).Decrypt([]byte{}, src, int64(position)); isValid {
			require.NoError(t, err)
			require.Equal(t, slices.Repeat(secretBatch, batches), dst)
		} else {
			require.ErrorIs(t, err, ErrAuthentication)
		}
	})
}

func TestInvalidEncryptedSections(t *testing.T) {
	_, _, err := EncodeEncrypted(sampleIdentity, []Section{relayedSection(slices.Concat(secretBatch, []byte{1}))})
	require.ErrorContains(t, err, "after the last whole record batch is 1")

	wal := sampleSections()[1]
	wal.Chunks = [][]byte{secretBatch}
	_, _, err = EncodeEncrypted(sampleIdentity, []Section{wal})
	require.ErrorContains(t, err, "not relayed")

	data, _ := encrypt(t)
	truncated := relayedSection(data[:len(data)-1])
	truncated.Entry.Encrypted = true
	_, err = Decode(encode(t, truncated).Bytes)
	require.ErrorIs(t, err, backends.ErrChecksum)
	require.ErrorContains(t, err, "invalid length")
}
