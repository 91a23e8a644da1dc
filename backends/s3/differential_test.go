package s3_test

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	awsretry "github.com/aws/aws-sdk-go-v2/aws/retry"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/credentials"
	sdk "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/s3"
	"github.com/walbridge/walbridge/backends/s3/s3test"
)

// PutObject and GetObject bypass the SDK's middleware. These tests compare that path with the unmodified SDK, for every
// fault in s3test.Kinds.

const (
	comparedName = "compared"
	comparedKey  = "wal/test/" + comparedName
)

var (
	comparedContent = bytes.Repeat([]byte("0123456789"), 1000)
	comparedRange   = fmt.Sprintf("bytes=0-%d", len(comparedContent)-1)
	comparedCRC     = base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, backends.Checksum(comparedContent)))
)

// request makes the operation op, and returns the bytes that a GetObject has read.
type request func(ctx context.Context, op string) ([]byte, error)

// client connects to a server.
type client func(t *testing.T, server fake) request

// sdkClient returns the SDK's client. A nil retryer selects the SDK's default.
func sdkClient(retryer aws.Retryer) client {
	return func(t *testing.T, server fake) request {
		transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return server.network.DialContext(ctx)
		}}
		t.Cleanup(transport.CloseIdleConnections)
		c := sdk.New(sdk.Options{
			Region: s3test.Region, BaseEndpoint: aws.String("http://127.0.0.1"), UsePathStyle: true, Retryer: retryer,
			Credentials: credentials.NewStaticCredentialsProvider(s3test.AccessKey, s3test.SecretKey, ""),
			HTTPClient:  &http.Client{Transport: transport},
		})
		bucket := aws.String(server.Bucket())
		return func(ctx context.Context, op string) ([]byte, error) {
			if op == s3test.PutObject {
				_, err := c.PutObject(ctx, &sdk.PutObjectInput{
					Bucket: bucket, Key: aws.String(comparedKey), Body: bytes.NewReader(comparedContent),
					IfNoneMatch: aws.String("*"), ChecksumCRC32C: &comparedCRC,
				})
				return nil, err
			}
			out, err := c.GetObject(ctx, &sdk.GetObjectInput{Bucket: bucket, Key: aws.String(comparedKey), Range: &comparedRange})
			if err != nil {
				return nil, err
			}
			defer out.Body.Close()
			return io.ReadAll(out.Body)
		}
	}
}

// singleRequestClient uses our request path without retries, and without the checks of ReadAt.
func singleRequestClient(t *testing.T, server fake) request {
	b := open(t, options(server))
	return func(ctx context.Context, op string) ([]byte, error) {
		if op == s3test.PutObject {
			header := http.Header{"If-None-Match": {"*"}, "X-Amz-Checksum-Crc32c": {comparedCRC}}
			_, err := b.Send(ctx, http.MethodPut, comparedName, header, comparedContent)
			return nil, err
		}
		return b.Send(ctx, http.MethodGet, comparedName, http.Header{"Range": {comparedRange}}, nil)
	}
}

// bucketClient uses the methods of backends.Bucket.
func bucketClient(t *testing.T, server fake) request {
	b := open(t, options(server))
	return func(ctx context.Context, op string) ([]byte, error) {
		if op == s3test.PutObject {
			return nil, backends.Write(ctx, b, comparedName, comparedContent)
		}
		read := make([]byte, len(comparedContent))
		return read, b.ReadAt(ctx, comparedName, read, 0)
	}
}

// outcome is what a caller and the bucket have after an operation.
type outcome struct {
	err error
	// data is the object after a PutObject, or the bytes that a GetObject has returned.
	data []byte
}

// isCorrect reports whether the operation succeeded with the right bytes.
func (o outcome) isCorrect() bool { return o.err == nil && bytes.Equal(o.data, comparedContent) }

// describe returns the HTTP status and the S3 error code of a rejection, or else whether the operation succeeded.
func (o outcome) describe() string {
	response, hasResponse := errors.AsType[*awshttp.ResponseError](o.err)
	rejection, isRejected := errors.AsType[smithy.APIError](o.err)
	switch {
	case hasResponse && isRejected:
		return fmt.Sprint(response.HTTPStatusCode(), " ", rejection.ErrorCode())
	case o.err != nil:
		return "no complete response"
	default:
		return "success"
	}
}

// runWithFault makes one operation on a new server that has the fault.
func runWithFault(t *testing.T, connect client, bucket string, fault s3test.Fault) outcome {
	server := startExpress(t, s3test.Options{Bucket: bucket})
	if fault.Op == s3test.GetObject {
		mustPut(t, open(t, options(server)), comparedName, comparedContent)
	}
	do := connect(t, server)
	server.Inject(fault)
	data, err := do(within(t, opTimeout), fault.Op)
	if fault.Op == s3test.PutObject {
		data, _, _ = server.Object(comparedKey)
	}
	return outcome{err: err, data: data}
}

// forEachFault runs a subtest for every fault of both operations, on both kinds of buckets.
func forEachFault(t *testing.T, times int, test func(t *testing.T, bucket string, fault s3test.Fault)) {
	for _, bucket := range []string{"regional", "walbridge--use1-az4--x-s3"} {
		for _, op := range []string{s3test.PutObject, s3test.GetObject} {
			for _, kind := range s3test.Kinds() {
				runVirtual(t, fmt.Sprintf("%s/%s/kind_%d", bucket, op, kind), func(t *testing.T) {
					test(t, bucket, s3test.Fault{Op: op, Kind: kind, Times: times})
				})
			}
		}
	}
}

// Both paths interpret every response in the same way, and we retry whatever the SDK retries.
func TestResponsesMatchSDK(t *testing.T) {
	// The fault persists, because net/http itself repeats a GET that fails on a reused connection.
	forEachFault(t, -1, func(t *testing.T, bucket string, fault s3test.Fault) {
		theirs := runWithFault(t, sdkClient(aws.NopRetryer{}), bucket, fault)
		ours := runWithFault(t, singleRequestClient, bucket, fault)
		require.Equal(t, theirs.describe(), ours.describe(), "SDK: %v; ours: %v", theirs.err, ours.err)
		require.True(t, bytes.Equal(theirs.data, ours.data), "the stored or returned bytes differ")
		if theirs.err != nil && awsretry.NewStandard().IsErrorRetryable(theirs.err) {
			require.True(t, s3.IsRetried(ours.err), "the SDK retries %v", theirs.err)
		}
	})
}

// With retries, a Bucket survives every fault that the SDK survives. It may do better: it recognizes its own object
// after a lost response, and it verifies the bytes that it reads.
func TestOperationsMatchSDK(t *testing.T) {
	forEachFault(t, 1, func(t *testing.T, bucket string, fault s3test.Fault) {
		theirs := runWithFault(t, sdkClient(nil), bucket, fault)
		ours := runWithFault(t, bucketClient, bucket, fault)
		if ours.err == nil {
			require.True(t, ours.isCorrect(), "the operation succeeded without the right bytes")
		}
		// The SDK's result is right only because this test reads the whole object. We reject such a server.
		ignoresRange := fault.Op == s3test.GetObject && fault.Kind == s3test.NoRange
		if ignoresRange {
			require.Error(t, ours.err)
		} else if theirs.isCorrect() {
			require.NoError(t, ours.err)
		}
	})
}
