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

// Go's PKCS #8 libraries implement only PBES2, but Kafka on JDK 17 is commonly used with the two older schemes.
// github.com/youmark/pkcs8 also fails to decrypt the PBES2 keys that the JDK writes.
const (
	oidMD5DES   = "1.2.840.113549.1.5.3"    // RFC 8018, section 6.1
	oidSHA13DES = "1.2.840.113549.1.12.1.3" // RFC 7292, appendix C
	oidPBES2    = "1.2.840.113549.1.5.13"   // RFC 8018, section 6.2
	oidPBKDF2   = "1.2.840.113549.1.5.12"
)

// maxIterations bounds the CPU time of a key derivation. It is the JDK's limit.
const maxIterations = 5_000_000

var errParameters = errors.New("the private key has invalid encryption parameters")

// pbkdf2Hashes has the hash of each HMAC by OID. The empty OID is the default.
var pbkdf2Hashes = map[string]func() hash.Hash{
	"": sha1.New, "1.2.840.113549.2.7": sha1.New, "1.2.840.113549.2.8": sha256.New224,
	"1.2.840.113549.2.9": sha256.New, "1.2.840.113549.2.10": sha512.New384, "1.2.840.113549.2.11": sha512.New,
	"1.2.840.113549.2.12": sha512.New512_224, "1.2.840.113549.2.13": sha512.New512_256,
}

// pbes2Ciphers has the CBC ciphers by OID.
var pbes2Ciphers = map[string]struct {
	keySize  int
	newBlock func(key []byte) (cipher.Block, error)
}{
	"2.16.840.1.101.3.4.1.2": {16, aes.NewCipher}, "2.16.840.1.101.3.4.1.22": {24, aes.NewCipher},
	"2.16.840.1.101.3.4.1.42": {32, aes.NewCipher}, "1.2.840.113549.3.7": {24, des.NewTripleDESCipher},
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
	if !unmarshals(der, &info) {
		return der, nil
	}
	derive := pbes1Cipher
	if info.Scheme.Algorithm.String() == oidPBES2 {
		derive = pbes2Cipher
	}
	block, iv, err := derive(info.Scheme, password)
	if err != nil {
		return nil, err
	}
	if len(iv) != block.BlockSize() || len(info.Data) == 0 || len(info.Data)%block.BlockSize() != 0 {
		return nil, errParameters
	}
	plain := make([]byte, len(info.Data))
	cipher.NewCBCDecrypter(block, iv).CryptBlocks(plain, info.Data)
	var key asn1.RawValue
	padding, err := asn1.Unmarshal(plain, &key)
	// CBC is not authenticated. A wrong password shows only as a plaintext that is not one padded SEQUENCE.
	if n := len(padding); err != nil || key.Tag != asn1.TagSequence || n == 0 || n > block.BlockSize() ||
		bytes.Count(padding, []byte{byte(n)}) != n {
		return nil, ErrPassword
	}
	return key.FullBytes, nil
}

func unmarshals(der []byte, into any) bool {
	_, err := asn1.Unmarshal(der, into)
	return err == nil
}

func pbes1Cipher(scheme pkix.AlgorithmIdentifier, password string) (block cipher.Block, iv []byte, err error) {
	oid := scheme.Algorithm.String()
	if oid != oidMD5DES && oid != oidSHA13DES {
		return nil, nil, unsupportedEncryptionError(scheme.Algorithm)
	}
	var p struct {
		Salt       []byte
		Iterations int
	}
	if !unmarshals(scheme.Parameters.FullBytes, &p) || p.Iterations < 1 || p.Iterations > maxIterations {
		return nil, nil, errParameters
	}
	if oid == oidMD5DES {
		derived := iterateHash(md5.New(), slices.Concat([]byte(password), p.Salt), p.Iterations)
		block, err = des.NewCipher(derived[:des.BlockSize])
		return block, derived[des.BlockSize:], err
	}
	const purposeKey, purposeIV = 1, 2
	block, err = des.NewTripleDESCipher(pkcs12KDF(purposeKey, password, p.Salt, p.Iterations, 3*des.BlockSize))
	return block, pkcs12KDF(purposeIV, password, p.Salt, p.Iterations, des.BlockSize), err
}

func pbes2Cipher(scheme pkix.AlgorithmIdentifier, password string) (block cipher.Block, iv []byte, err error) {
	var p struct{ KDF, Cipher pkix.AlgorithmIdentifier }
	if !unmarshals(scheme.Parameters.FullBytes, &p) {
		return nil, nil, errParameters
	}
	if p.KDF.Algorithm.String() != oidPBKDF2 {
		return nil, nil, unsupportedEncryptionError(p.KDF.Algorithm)
	}
	var kdf struct {
		Salt       []byte
		Iterations int
		KeySize    int                      `asn1:"optional"`
		HMAC       pkix.AlgorithmIdentifier `asn1:"optional"`
	}
	if !unmarshals(p.KDF.Parameters.FullBytes, &kdf) || kdf.Iterations < 1 || kdf.Iterations > maxIterations {
		return nil, nil, errParameters
	}
	newHash, ok := pbkdf2Hashes[kdf.HMAC.Algorithm.String()]
	if !ok {
		return nil, nil, unsupportedEncryptionError(kdf.HMAC.Algorithm)
	}
	c, ok := pbes2Ciphers[p.Cipher.Algorithm.String()]
	if !ok {
		return nil, nil, unsupportedEncryptionError(p.Cipher.Algorithm)
	}
	if kdf.KeySize != 0 && kdf.KeySize != c.keySize || !unmarshals(p.Cipher.Parameters.FullBytes, &iv) {
		return nil, nil, errParameters
	}
	key, err := pbkdf2.Key(newHash, password, kdf.Salt, kdf.Iterations, c.keySize)
	if err != nil {
		return nil, nil, err
	}
	block, err = c.newBlock(key)
	return block, iv, err
}

// pkcs12KDF derives size bytes with SHA-1, as in RFC 7292, appendix B.2.
func pkcs12KDF(purpose byte, password string, salt []byte, iterations, size int) (derived []byte) {
	const v = sha1.BlockSize
	fillBlocks := func(b []byte) []byte { return bytes.Repeat(b, v)[:(len(b)+v-1)/v*v] }
	var bmp []byte
	for _, unit := range utf16.Encode([]rune(password + "\x00")) {
		bmp = binary.BigEndian.AppendUint16(bmp, unit)
	}
	input := slices.Concat(fillBlocks([]byte{purpose}), fillBlocks(salt), fillBlocks(bmp))
	for len(derived) < size {
		digest := iterateHash(sha1.New(), input, iterations)
		derived = append(derived, digest...)
		addend := fillBlocks(digest)
		for block := range slices.Chunk(input[v:], v) { // block += addend + 1, big-endian
			for i, carry := v-1, 1; i >= 0; i-- {
				carry += int(block[i]) + int(addend[i])
				block[i], carry = byte(carry), carry>>8
			}
		}
	}
	return derived[:size]
}

func iterateHash(h hash.Hash, data []byte, iterations int) []byte {
	for range iterations {
		h.Reset()
		h.Write(data)
		data = h.Sum(nil)
	}
	return data
}
