package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	sdk "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/s3"
	"github.com/walbridge/walbridge/integration/harness/versitygw"
)

// barePutter sends the same requests as the S3 backend, with the bare SDK.
func barePutter(client *sdk.Client, bucket string) putter {
	return func(ctx context.Context, key string, p []byte) error {
		sum := base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, backends.Checksum(p)))
		_, err := client.PutObject(ctx, &sdk.PutObjectInput{
			Bucket: &bucket, Key: &key, Body: bytes.NewReader(p), ChecksumCRC32C: &sum, IfNoneMatch: aws.String("*"),
		}, withUnsignedPayload)
		return err
	}
}

// withUnsignedPayload skips the SHA-256 of the body, as the S3 backend does.
func withUnsignedPayload(o *sdk.Options) {
	o.APIOptions = append(o.APIOptions, v4.SwapComputePayloadSHA256ForUnsignedPayloadMiddleware)
}

// realBucket is a bucket on versitygw, with a backend and a bare SDK client for it.
type realBucket struct {
	name, dir string
	product   *s3.Bucket
	bare      *sdk.Client
}

func startRealBucket(t *trial) realBucket {
	const bucket = "bench"
	server, err := versitygw.Start(t.ctx, t.tempDir(""), bucket)
	require.NoError(t, err)
	t.stopWith(server.Close)
	b := openS3(t, server.URL(), bucket, versitygw.AccessKey, versitygw.SecretKey)
	t.cleanup(b.Close)
	return realBucket{
		name: bucket, dir: server.BucketDir(bucket), product: b,
		bare: s3Client(server.URL(), versitygw.AccessKey, versitygw.SecretKey),
	}
}

// comparePuts measures blocks of 300 KiB PUTs through the backend and the bare SDK.
func comparePuts(t *trial, block func(put func(i int) error) float64) (product, bare float64) {
	b, object, blocks := startRealBucket(t), make([]byte, requestBytes), 0
	_, _ = rand.Read(object)
	productPut, barePut := backendPutter(b.product), barePutter(b.bare, b.name)
	product, bare, err := interleave(productPut, barePut, func(put putter) (float64, error) {
		blocks++
		dir := fmt.Sprintf("block-%d", blocks)
		result := block(func(i int) error {
			ctx, cancel := context.WithTimeout(t.ctx, 10*time.Second)
			defer cancel()
			return put(ctx, fmt.Sprintf("%s/%d", dir, i), object)
		})
		return result, os.RemoveAll(filepath.Join(b.dir, dir))
	})
	require.NoError(t, err)
	return product, bare
}

// s3PutCPU compares this process's CPU time for sequential PUTs.
func s3PutCPU(t *trial) []Row {
	product, bare := comparePuts(t, func(put func(i int) error) float64 {
		const puts = 300
		before := cpuTime(t, os.Getpid())
		timeSequential(t, puts, put)
		return (cpuTime(t, os.Getpid()) - before).Seconds() / (float64(puts*requestBytes) / (1 << 30))
	})
	return []Row{compare("s3.put_cpu", "CPU-s/GiB", product, bare, "<=", 1.25)}
}

// s3PutP99 compares the latency at 100 PUTs per second.
func s3PutP99(t *trial) []Row {
	product, bare := comparePuts(t, func(put func(i int) error) float64 {
		return quantile(responseTimes(t, 100, 4*time.Second, put), 0.99)
	})
	return []Row{compare("s3.put_p99", "ms", product, bare, "<=", 1.2)}
}
