package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	sdk "github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/s3"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/versitygw"
)

// barePut sends the same request as the S3 backend, with the bare SDK.
func barePut(ctx context.Context, client *sdk.Client, bucket, key string, p []byte) error {
	sum := base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, backends.Checksum(p)))
	_, err := client.PutObject(ctx, &sdk.PutObjectInput{
		Bucket: &bucket, Key: &key, Body: bytes.NewReader(p), ChecksumCRC32C: &sum, IfNoneMatch: aws.String("*"),
	}, withUnsignedPayload)
	return err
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

// withRealBucket runs a benchmark on a new, empty bucket.
func withRealBucket(ctx context.Context, run func(context.Context, realBucket) ([]Row, error)) (rows []Row, err error) {
	dir, err := os.MkdirTemp("", "walbridge-bench-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	const bucket = "bench"
	server, err := versitygw.Start(ctx, dir, bucket)
	if err != nil {
		return nil, err
	}
	defer server.Close()
	if err := setAWSCredentials(versitygw.AccessKey, versitygw.SecretKey); err != nil {
		return nil, err
	}
	b, err := s3.Open(ctx, s3.Options{Bucket: bucket, Endpoint: server.URL(), Region: versitygw.Region})
	if err != nil {
		return nil, err
	}
	defer b.Close()
	return run(ctx, realBucket{
		name: bucket, dir: server.BucketDir(bucket), product: b,
		bare: s3Client(server.URL(), versitygw.AccessKey, versitygw.SecretKey),
	})
}

// s3Puts compares the CPU time and latency of 300 KiB PUTs through the backend and the bare SDK.
func s3Puts(ctx context.Context, b realBucket) (rows []Row, _ error) {
	object := make([]byte, requestBytes)
	_, _ = rand.Read(object)
	product := func(ctx context.Context, name string, p []byte) error { return backends.Write(ctx, b.product, name, p) }
	bare := func(ctx context.Context, name string, p []byte) error { return barePut(ctx, b.bare, b.name, name, p) }
	blocks := 0
	for _, row := range []struct {
		name, unit string
		maxRatio   float64
		block      func(put func(i int) error) (float64, error)
	}{{"s3.put_cpu", "CPU-s/GiB", 1.25, putCPU}, {"s3.put_p99", "ms", 1.2, putP99}} {
		if !isSelected(row.name) {
			continue
		}
		value, baseline, err := interleave(product, bare, func(put putter) (float64, error) {
			blocks++
			dir := fmt.Sprintf("block-%d", blocks)
			result, err := row.block(func(i int) error {
				ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
				defer cancel()
				return put(ctx, fmt.Sprintf("%s/%d", dir, i), object)
			})
			return result, errors.Join(err, os.RemoveAll(filepath.Join(b.dir, dir)))
		})
		if err != nil {
			return nil, err
		}
		rows = append(rows, compare(row.name, row.unit, value, baseline, "<=", row.maxRatio))
	}
	return rows, nil
}

// putCPU returns this process's CPU seconds per GiB of sequential PUTs.
func putCPU(put func(i int) error) (float64, error) {
	const puts = 300
	before, beforeErr := process.CPUTime(os.Getpid())
	_, err := timeSequential(puts, put)
	after, afterErr := process.CPUTime(os.Getpid())
	return (after - before).Seconds() / (float64(puts*requestBytes) / (1 << 30)), errors.Join(err, beforeErr, afterErr)
}

func putP99(put func(i int) error) (float64, error) {
	times, err := responseTimes(100, 4*time.Second, put)
	return quantile(times, 0.99), err
}
