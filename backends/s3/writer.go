package s3

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/oklog/ulid/v2"

	"github.com/walbridge/walbridge/backends"
)

const (
	// stampKey is the metadata key of an object's stamp, an idempotency token.
	stampKey       = "walbridge"
	metadataPrefix = "X-Amz-Meta-"
)

// newStamp returns an idempotency token for one Append: <ulid>-<8 hexadecimal digits>. The digits are the object's
// CRC-32C, so that reads can verify it on any S3-compatible server.
func newStamp(crc uint32) string {
	return fmt.Sprintf("%s-%08x", ulid.MustNew(ulid.Now(), rand.Reader), crc)
}

// stampedChecksum returns the checksum in a stamp. Objects of other programs have none.
func stampedChecksum(stamp string) (crc uint32, ok bool) {
	_, digits, _ := strings.Cut(stamp, "-")
	n, err := strconv.ParseUint(digits, 16, 32)
	return uint32(n), err == nil
}

// put creates the object key. Attempts do not hash p: the store compares it with crc.
func (b *Bucket) put(ctx context.Context, key string, p []byte, crc uint32) error {
	stamp := newStamp(crc)
	return b.do(ctx, func(ctx context.Context) error {
		response, err := b.send(ctx, http.MethodPut, key, b.putHeader(crc, stamp), p)
		if status(err) == http.StatusPreconditionFailed {
			return b.checkOwnStamp(ctx, key, stamp, int64(len(p)), err)
		}
		if err == nil {
			_ = response.Body.Close()
		}
		return err
	})
}

func (b *Bucket) putHeader(crc uint32, stamp string) http.Header {
	header := http.Header{
		"If-None-Match": {"*"}, "Content-Type": {"application/octet-stream"},
		"X-Amz-Checksum-Crc32c": {base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, crc))},
	}
	header.Set(metadataPrefix+stampKey, stamp)
	for key, value := range b.options.Metadata {
		header.Set(metadataPrefix+key, value)
	}
	if b.options.KMSKey != "" {
		header.Set("X-Amz-Server-Side-Encryption", "aws:kms")
		header.Set("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id", b.options.KMSKey)
	}
	return header
}

// checkOwnStamp returns nil if the object has the stamp: an earlier attempt of this put created it, or the request was
// duplicated in transit. Otherwise another writer created it, and checkOwnStamp returns putErr.
func (b *Bucket) checkOwnStamp(ctx context.Context, key, stamp string, size int64, putErr error) error {
	head, err := b.client.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &b.options.Bucket, Key: &key})
	switch {
	case status(err) == http.StatusNotFound:
		return errors.New("the object existed and has been deleted since")
	case err != nil:
		return err
	case head.Metadata[stampKey] != stamp:
		return putErr
	case head.ContentLength == nil || *head.ContentLength != size:
		return fmt.Errorf("%w: the stored object's length is not %d", backends.ErrChecksum, size)
	}
	return nil
}
