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

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/oklog/ulid/v2"

	"github.com/walbridge/walbridge/backends"
)

const (
	// stampKey is the metadata key of an object's stamp; see newStamp.
	stampKey = "walbridge"
	// metadataPrefix turns a metadata key into the name of its header.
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

// upload is the input of put. It is the same for all attempts.
type upload struct {
	key     string
	content []byte
	// crc is the caller's CRC-32C of content. The store verifies it, so put does not hash the content again.
	crc   uint32
	stamp string
	// isConditional makes the store reject the request if the key exists. Without the condition, a retry replaces the
	// object of an earlier attempt with the same bytes.
	isConditional bool
}

// put creates an object.
func (b *Bucket) put(ctx context.Context, u upload) error {
	return b.doWithRetries(ctx, func(ctx context.Context) error {
		response, err := b.send(ctx, http.MethodPut, u.key, b.putHeader(u), u.content)
		if httpStatus(err) == http.StatusPreconditionFailed {
			return b.checkOwnStamp(ctx, u, err)
		}
		if err != nil {
			return err
		}
		_ = response.Body.Close()
		if response.ContentLength != 0 && isPage(response.Header.Get("Content-Type")) { // Some stores give an empty body that type.
			return errPage
		}
		if response.Header.Get("ETag") == "" {
			return errNoETag
		}
		return nil
	})
}

func (b *Bucket) putHeader(u upload) http.Header {
	checksum := base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, u.crc))
	header := http.Header{
		"Content-Type":          {"application/octet-stream"},
		"X-Amz-Checksum-Crc32c": {checksum},
	}
	if u.isConditional {
		header.Set("If-None-Match", "*")
	}
	header.Set(metadataPrefix+stampKey, u.stamp)
	for key, value := range b.options.Metadata {
		header.Set(metadataPrefix+key, value)
	}
	if b.options.KMSKey != "" {
		header.Set("X-Amz-Server-Side-Encryption", "aws:kms")
		header.Set("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id", b.options.KMSKey)
		// Without a Bucket Key, every PUT and GET also makes a request to KMS, which is billed.
		header.Set("X-Amz-Server-Side-Encryption-Bucket-Key-Enabled", "true")
	}
	return header
}

// checkOwnStamp is called after a PUT has failed with existsErr because the key exists. It returns nil if the object has
// the upload's stamp: an earlier attempt created the object, or the request was duplicated in transit. If another writer
// created the object, checkOwnStamp returns existsErr.
func (b *Bucket) checkOwnStamp(ctx context.Context, u upload, existsErr error) error {
	head, err := b.client.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &b.options.Bucket, Key: &u.key})
	size := int64(len(u.content))
	switch {
	case httpStatus(err) == http.StatusNotFound:
		return errors.New("the object existed and has been deleted since")
	case err != nil:
		return err
	case isPage(aws.ToString(head.ContentType)):
		return errPage
	case head.ETag == nil:
		return errNoETag
	case head.Metadata[stampKey] != u.stamp:
		return existsErr
	case head.ContentLength == nil || *head.ContentLength != size:
		return fmt.Errorf("%w: the stored object's length is not %d", backends.ErrChecksum, size)
	}
	return nil
}
