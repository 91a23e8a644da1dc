package keystore

import (
	"bytes"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// pemBlock matches a block's label and body. Unlike encoding/pem it requires no line breaks, because a value that is
// continued over several lines of a properties file has none.
var pemBlock = regexp.MustCompile(`-BEGIN([^-]*)-+([^-]*)-+END`)

func isPEM(data []byte) bool { return bytes.Contains(data, []byte("-BEGIN")) }

// pemBlocks returns the decoded content of the blocks whose label ends in suffix. For example, the suffix PRIVATE KEY
// also selects the labels RSA PRIVATE KEY and ENCRYPTED PRIVATE KEY.
func pemBlocks(data []byte, suffix string) (blocks [][]byte, err error) {
	for _, groups := range pemBlock.FindAllStringSubmatch(string(data), -1) {
		label := strings.Join(strings.Fields(groups[1]), " ")
		if !strings.HasSuffix(label, suffix) {
			continue
		}
		body := strings.Join(strings.Fields(groups[2]), "")
		block, decodeErr := base64.StdEncoding.DecodeString(body)
		if decodeErr != nil {
			return nil, fmt.Errorf("PEM block %s: %w", suffix, decodeErr)
		}
		blocks = append(blocks, block)
	}
	return blocks, nil
}

// PEMKeyPair returns the only private key in keyPEM with the certificates in chainPEM, which start with the leaf. The
// password is ignored if the key is not encrypted.
func PEMKeyPair(keyPEM, chainPEM []byte, password string) (tls.Certificate, error) {
	if bytes.Contains(keyPEM, []byte("DEK-Info:")) {
		return tls.Certificate{}, errors.New("OpenSSL's traditional key encryption is not supported; " +
			"convert the key with openssl pkcs8 -topk8")
	}
	keys, err := pemBlocks(keyPEM, "PRIVATE KEY")
	if err != nil {
		return tls.Certificate{}, err
	}
	if len(keys) != 1 {
		return tls.Certificate{}, fmt.Errorf("contains %d private keys; must contain one", len(keys))
	}
	der, err := decryptKey(keys[0], password)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := parseKey(der)
	if err != nil {
		return tls.Certificate{}, err
	}
	chain, err := pemBlocks(chainPEM, "CERTIFICATE")
	if err != nil {
		return tls.Certificate{}, err
	}
	return newKeyPair(key, chain)
}
