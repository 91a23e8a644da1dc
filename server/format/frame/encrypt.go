package frame

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/format/recordbatch"
)

// An encrypted batch consists of the batch's length, its ciphertext, and the tag that authenticates it.
// Each batch is a separate AES-GCM message, because a follower may need any run of batches. Each frame has its own random key,
// so there is no key to configure or rotate.
const (
	lengthSize = 4
	tagSize    = 16
	nonceSize  = 12
	// EncryptionOverhead is the number of bytes that encryption adds to each record batch: its length and its tag.
	EncryptionOverhead = lengthSize + tagSize
)

// ErrAuthentication is wrapped if stored bytes are not those that were written: they were corrupted, modified or
// replaced.
var ErrAuthentication = errors.New("authentication failed")

// Key is an AES-256 key. It must never be stored or logged.
type Key [32]byte

// NewKey returns a random key.
func NewKey() (key Key) {
	_, _ = rand.Read(key[:]) // It never fails.
	return key
}

// aead returns the AES-GCM cipher for the key.
func (k *Key) aead() cipher.AEAD {
	block, err := aes.NewCipher(k[:])
	if err != nil {
		panic(err) // The key size is valid.
	}
	aead, err := cipher.NewGCM(block)
	if err != nil {
		panic(err) // Only GODEBUG=fips140=only rejects GCM, and that mode is not meant for production.
	}
	return aead
}

// setNonce writes the nonce of the encrypted batch at position in the frame's data: the position as a big-endian
// integer. The first four bytes of nonce must be zero.
func setNonce(nonce []byte, position int64) {
	binary.BigEndian.PutUint64(nonce[nonceSize-8:], uint64(position))
}

// EncodeEncrypted is like Encode for relayed sections, but encrypts each record batch separately with AES-GCM, so that
// any run of batches can be read and authenticated alone. Each chunk must consist of whole batches. It sets length,
// crc32c and encrypted in the sections' entries. It encrypts directly into the frame, and makes no other copy.
//
// Every call generates its own key, and a batch's nonce is its position in the frame's data. A nonce therefore never
// repeats under a key, however often the frame is written or the same batches are encoded.
func EncodeEncrypted(id Identity, sections []Section) (*Frame, Key, error) {
	dataBytes := 0
	for i, s := range sections {
		length, err := encryptedLength(s.Chunks)
		if err != nil {
			return nil, Key{}, fmt.Errorf("encode frame: section %d: %w", i, err)
		}
		s.Entry.Encrypted = true
		s.Entry.Length = uint32(length)
		// The checksum is not known yet. An index omits a checksum of zero, so this placeholder makes Size an upper bound.
		s.Entry.Crc32C = math.MaxUint32
		dataBytes += length
	}
	size, err := Size(id, sections)
	if err != nil {
		return nil, Key{}, fmt.Errorf("encode frame: %w", err)
	}
	key := NewKey()
	aead := key.aead()
	nonce := make([]byte, nonceSize)

	// The index contains the checksums of the ciphertext, so the data is written first, after room for header and index.
	dataStart := int(size) - dataBytes
	b := make([]byte, dataStart, size)
	encrypted := make([]Section, len(sections))
	for i, s := range sections {
		start := len(b)
		for _, chunk := range s.Chunks {
			for batch := range recordbatch.All(chunk) {
				setNonce(nonce, int64(len(b)-dataStart))
				b = binary.BigEndian.AppendUint32(b, uint32(len(batch)))
				b = aead.Seal(b, nonce, batch, nil)
			}
		}
		s.Entry.Crc32C = backends.Checksum(b[start:])
		encrypted[i] = Section{Entry: s.Entry, Chunks: [][]byte{b[start:]}}
	}
	f, head, err := encodeHead(id, encrypted)
	if err != nil {
		return nil, Key{}, err
	}
	// Header and index may be shorter than the room that was left for them. They must end where the data starts.
	f.Bytes = b[dataStart-len(head):]
	copy(f.Bytes, head)
	return f, key, nil
}

// encryptedLength returns the length of a section after encryption. It fails if a chunk does not consist of whole
// record batches, or if the section does not fit into a frame.
func encryptedLength(chunks [][]byte) (length int, err error) {
	for _, chunk := range chunks {
		rest := len(chunk)
		for batch := range recordbatch.All(chunk) {
			length += len(batch) + EncryptionOverhead
			rest -= len(batch)
		}
		if rest > 0 {
			return 0, invalid("length after the last whole record batch", "%d", rest, "0")
		}
	}
	if length > MaxSize {
		return 0, fmt.Errorf("%d bytes: %w", length, ErrTooLarge)
	}
	return length, nil
}

// nextEncrypted returns the ciphertext and tag of the encrypted batch at the start of b, or nil if its length is
// invalid.
func nextEncrypted(b []byte) []byte {
	if len(b) < EncryptionOverhead {
		return nil
	}
	n := int64(binary.BigEndian.Uint32(b))
	if n < recordbatch.HeaderSize || n > int64(len(b)-EncryptionOverhead) {
		return nil
	}
	return b[lengthSize : n+EncryptionOverhead]
}

// checkEncrypted checks the structure of an encrypted section, which needs no key.
func checkEncrypted(section []byte) error {
	for at := 0; at < len(section); {
		sealed := nextEncrypted(section[at:])
		if sealed == nil {
			return fmt.Errorf("the encrypted batch at byte %d has an invalid length", at)
		}
		at += lengthSize + len(sealed)
	}
	return nil
}

// Decrypter decrypts the batches of one frame. It is not safe for concurrent use.
type Decrypter struct {
	aead  cipher.AEAD
	nonce [nonceSize]byte
}

// NewDecrypter returns a Decrypter for a key from EncodeEncrypted.
func NewDecrypter(key *Key) *Decrypter { return &Decrypter{aead: key.aead()} }

// Decrypt authenticates consecutive encrypted batches, which start at position in the frame's data, and appends them to
// dst. It overwrites src, so dst may end anywhere before src in the same array. It fails with ErrAuthentication.
func (d *Decrypter) Decrypt(dst, src []byte, position int64) ([]byte, error) {
	for len(src) > 0 {
		sealed := nextEncrypted(src)
		if sealed == nil {
			return nil, fmt.Errorf("%w: the batch at byte %d of the frame's data has an invalid length",
				ErrAuthentication, position)
		}
		setNonce(d.nonce[:], position)
		batch, err := d.aead.Open(sealed[:0], d.nonce[:], sealed, nil)
		if err != nil {
			return nil, fmt.Errorf("%w: the batch at byte %d of the frame's data does not match its tag",
				ErrAuthentication, position)
		}
		dst = append(dst, batch...)
		consumed := lengthSize + len(sealed)
		src = src[consumed:]
		position += int64(consumed)
	}
	return dst, nil
}
