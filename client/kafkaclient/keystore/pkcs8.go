package keystore

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/des"
	"crypto/md5"
	"crypto/pbkdf2"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"slices"
	"unicode/utf16"
)

// This file decrypts password-protected PKCS #8 keys. It supports the current encryption scheme, PBES2, and the two
// older schemes that are common with Kafka on JDK 17. Go's PKCS #8 libraries implement only PBES2, and
// github.com/youmark/pkcs8 also fails to decrypt the PBES2 keys that the JDK writes.

// The object identifiers (OIDs) of the encryption schemes, and of the key derivation function of PBES2.
const (
	oidMD5DES   = "1.2.840.113549.1.5.3"    // RFC 8018, section 6.1
	oidSHA13DES = "1.2.840.113549.1.12.1.3" // RFC 7292, appendix C
	oidPBES2    = "1.2.840.113549.1.5.13"   // RFC 8018, section 6.2
	oidPBKDF2   = "1.2.840.113549.1.5.12"
)

// maxIterations bounds the CPU time of a key derivation. It is the JDK's limit.
const maxIterations = 5_000_000

var errParameters = errors.New("the private key has invalid encryption parameters")

// pbkdf2Hashes maps the OID of an HMAC to its hash function. The empty OID is the default.
var pbkdf2Hashes = map[string]func() hash.Hash{
	"":                    sha1.New,
	"1.2.840.113549.2.7":  sha1.New,
	"1.2.840.113549.2.8":  sha256.New224,
	"1.2.840.113549.2.9":  sha256.New,
	"1.2.840.113549.2.10": sha512.New384,
	"1.2.840.113549.2.11": sha512.New,
	"1.2.840.113549.2.12": sha512.New512_224,
	"1.2.840.113549.2.13": sha512.New512_256,
}

// blockCipher describes a cipher of PBES2. keySize is in bytes.
type blockCipher struct {
	keySize  int
	newBlock func(key []byte) (cipher.Block, error)
}

// pbes2Ciphers is indexed by OID. All of these ciphers use CBC mode.
var pbes2Ciphers = map[string]blockCipher{
	"2.16.840.1.101.3.4.1.2":  {keySize: 16, newBlock: aes.NewCipher},
	"2.16.840.1.101.3.4.1.22": {keySize: 24, newBlock: aes.NewCipher},
	"2.16.840.1.101.3.4.1.42": {keySize: 32, newBlock: aes.NewCipher},
	"1.2.840.113549.3.7":      {keySize: 24, newBlock: des.NewTripleDESCipher},
}

// cbcKey is a cipher with its key and initialization vector, as derived from a password.
type cbcKey struct {
	block cipher.Block
	iv    []byte
}

func unsupportedEncryptionError(oid asn1.ObjectIdentifier) error {
	return fmt.Errorf("key encryption with algorithm %v is not supported; "+
		"convert the key with openssl pkcs8 -topk8 -v2 aes-256-cbc", oid)
}

// decryptKey decrypts an EncryptedPrivateKeyInfo (RFC 5208). It returns any other input unchanged.
func decryptKey(der []byte, password string) ([]byte, error) {
	var info struct {
		Scheme pkix.AlgorithmIdentifier
		Data   []byte
	}
	if !tryUnmarshal(der, &info) {
		return der, nil
	}
	deriveKey := derivePBES1Key
	if info.Scheme.Algorithm.String() == oidPBES2 {
		deriveKey = derivePBES2Key
	}
	key, err := deriveKey(info.Scheme, password)
	if err != nil {
		return nil, err
	}
	blockSize := key.block.BlockSize()
	if len(key.iv) != blockSize || len(info.Data) == 0 || len(info.Data)%blockSize != 0 {
		return nil, errParameters
	}
	plaintext := make([]byte, len(info.Data))
	cipher.NewCBCDecrypter(key.block, key.iv).CryptBlocks(plaintext, info.Data)

	// CBC is not authenticated. A wrong password shows only as a plaintext that is not one padded ASN.1 SEQUENCE.
	var privateKey asn1.RawValue
	padding, err := asn1.Unmarshal(plaintext, &privateKey)
	if err != nil || privateKey.Tag != asn1.TagSequence || !isValidPadding(padding, blockSize) {
		return nil, ErrPassword
	}
	return privateKey.FullBytes, nil
}

// isValidPadding reports whether padding is n bytes with the value n, for an n from 1 to blockSize (PKCS #7).
func isValidPadding(padding []byte, blockSize int) bool {
	n := len(padding)
	return n >= 1 && n <= blockSize && bytes.Count(padding, []byte{byte(n)}) == n
}

func isValidIterationCount(n int) bool { return n >= 1 && n <= maxIterations }

// tryUnmarshal decodes der into a value, and reports whether it succeeded.
func tryUnmarshal(der []byte, into any) bool {
	_, err := asn1.Unmarshal(der, into)
	return err == nil
}

// derivePBES1Key implements the two older schemes, which derive both the key and the IV from the password.
func derivePBES1Key(scheme pkix.AlgorithmIdentifier, password string) (cbcKey, error) {
	oid := scheme.Algorithm.String()
	if oid != oidMD5DES && oid != oidSHA13DES {
		return cbcKey{}, unsupportedEncryptionError(scheme.Algorithm)
	}
	var params struct {
		Salt       []byte
		Iterations int
	}
	if !tryUnmarshal(scheme.Parameters.FullBytes, &params) || !isValidIterationCount(params.Iterations) {
		return cbcKey{}, errParameters
	}

	if oid == oidMD5DES {
		// The first half of the digest is the key, and the second half is the IV.
		digest := iterateHash(md5.New(), slices.Concat([]byte(password), params.Salt), params.Iterations)
		block, err := des.NewCipher(digest[:des.BlockSize])
		return cbcKey{block: block, iv: digest[des.BlockSize:]}, err
	}

	// The purpose is the "ID byte" of RFC 7292, appendix B.3.
	const (
		purposeKey = 1
		purposeIV  = 2
	)
	key := pkcs12KDF(purposeKey, password, params.Salt, params.Iterations, 3*des.BlockSize)
	iv := pkcs12KDF(purposeIV, password, params.Salt, params.Iterations, des.BlockSize)
	block, err := des.NewTripleDESCipher(key)
	return cbcKey{block: block, iv: iv}, err
}

// derivePBES2Key derives the key with PBKDF2. The IV is a parameter of the cipher.
func derivePBES2Key(scheme pkix.AlgorithmIdentifier, password string) (cbcKey, error) {
	var params struct{ KDF, Cipher pkix.AlgorithmIdentifier }
	if !tryUnmarshal(scheme.Parameters.FullBytes, &params) {
		return cbcKey{}, errParameters
	}
	if params.KDF.Algorithm.String() != oidPBKDF2 {
		return cbcKey{}, unsupportedEncryptionError(params.KDF.Algorithm)
	}
	var kdf struct {
		Salt       []byte
		Iterations int
		KeySize    int                      `asn1:"optional"`
		HMAC       pkix.AlgorithmIdentifier `asn1:"optional"`
	}
	if !tryUnmarshal(params.KDF.Parameters.FullBytes, &kdf) || !isValidIterationCount(kdf.Iterations) {
		return cbcKey{}, errParameters
	}
	newHash, isKnownHash := pbkdf2Hashes[kdf.HMAC.Algorithm.String()]
	if !isKnownHash {
		return cbcKey{}, unsupportedEncryptionError(kdf.HMAC.Algorithm)
	}
	algorithm, isKnownCipher := pbes2Ciphers[params.Cipher.Algorithm.String()]
	if !isKnownCipher {
		return cbcKey{}, unsupportedEncryptionError(params.Cipher.Algorithm)
	}
	if kdf.KeySize != 0 && kdf.KeySize != algorithm.keySize {
		return cbcKey{}, errParameters
	}
	var iv []byte
	if !tryUnmarshal(params.Cipher.Parameters.FullBytes, &iv) {
		return cbcKey{}, errParameters
	}

	key, err := pbkdf2.Key(newHash, password, kdf.Salt, kdf.Iterations, algorithm.keySize)
	if err != nil {
		return cbcKey{}, err
	}
	block, err := algorithm.newBlock(key)
	return cbcKey{block: block, iv: iv}, err
}

// pkcs12KDF derives size bytes with SHA-1, as in RFC 7292, appendix B.2.
func pkcs12KDF(purpose byte, password string, salt []byte, iterations, size int) []byte {
	// The password is encoded as a BMPString: big-endian UTF-16 with a terminating zero.
	var encodedPassword []byte
	for _, unit := range utf16.Encode([]rune(password + "\x00")) {
		encodedPassword = binary.BigEndian.AppendUint16(encodedPassword, unit)
	}
	input := slices.Concat(fillBlocks([]byte{purpose}), fillBlocks(salt), fillBlocks(encodedPassword))

	var derived []byte
	for len(derived) < size {
		digest := iterateHash(sha1.New(), input, iterations)
		derived = append(derived, digest...)
		// The input of the next round has the digest added to each block of the salt and the password.
		addend := fillBlocks(digest)
		for block := range slices.Chunk(input[sha1.BlockSize:], sha1.BlockSize) {
			addPlusOne(block, addend)
		}
	}
	return derived[:size]
}

// fillBlocks repeats b until it fills a whole number of SHA-1 blocks. The last repetition may be cut short.
func fillBlocks(b []byte) []byte {
	blocks := (len(b) + sha1.BlockSize - 1) / sha1.BlockSize
	return bytes.Repeat(b, sha1.BlockSize)[:blocks*sha1.BlockSize]
}

// addPlusOne sets sum to sum + addend + 1. Both are big-endian numbers of the same length. An overflow is discarded.
func addPlusOne(sum, addend []byte) {
	carry := 1
	for i := len(sum) - 1; i >= 0; i-- {
		total := int(sum[i]) + int(addend[i]) + carry
		sum[i] = byte(total)
		carry = total >> 8
	}
}

// iterateHash returns the hash of data, hashed again until it has been hashed the given number of times.
func iterateHash(h hash.Hash, data []byte, iterations int) []byte {
	for range iterations {
		h.Reset()
		h.Write(data)
		data = h.Sum(nil)
	}
	return data
}
