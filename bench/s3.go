package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/credentials"
	sdk "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/s3"
	"github.com/walbridge/walbridge/backends/s3/s3test"
)

// s3Group measures the S3 backend: sessions and outages on a fake S3 Express, and PUT overhead on a real server.
func s3Group(ctx context.Context) ([]Row, error) {
	return runBenchmarks(ctx,
		trialOf(s3Sessions, "s3.express_sessions_cold", "s3.express_sessions_steady", "s3.express_stalls"),
		trialOf(s3PutCPU, "s3.put_cpu"),
		trialOf(s3PutP99, "s3.put_p99"),
		trialOf(s3Outage, "s3.outage_failed", "s3.outage_recovery", "s3.outage_requests"),
	)
}

// openS3 opens a bucket with the default AWS credential chain, for which it sets the environment.
func openS3(t *trial, endpoint, bucket, accessKey, secretKey string) *s3.Bucket {
	require.NoError(t, errors.Join(os.Setenv("AWS_ACCESS_KEY_ID", accessKey),
		os.Setenv("AWS_SECRET_ACCESS_KEY", secretKey), os.Setenv("AWS_EC2_METADATA_DISABLED", "true")))
	b, err := s3.Open(t.ctx, s3.Options{Bucket: bucket, Endpoint: endpoint, Region: s3test.Region})
	require.NoError(t, err)
	return b
}

func startFakeS3(t *trial, options s3test.Options) *s3test.Server {
	server, err := s3test.Start(options)
	require.NoError(t, err)
	t.stopWith(server.Close)
	return server
}

// s3Client returns an SDK client with default settings.
func s3Client(endpoint, accessKey, secretKey string) *sdk.Client {
	return sdk.New(sdk.Options{
		BaseEndpoint: &endpoint, UsePathStyle: true, Region: s3test.Region,
		Credentials: credentials.NewStaticCredentialsProvider(accessKey, secretKey, ""),
	})
}

// sessionCounts counts the sessions created after the cold start and in total, and the PUTs that waited for one.
type sessionCounts struct{ cold, steady, stalls float64 }

// s3Sessions compares the backend with the SDK's session provider: 64 concurrent PUTs, then 100 per second for three
// session lifetimes.
func s3Sessions(t *trial) []Row {
	product := measureSessions(t, func(server *s3test.Server) putter {
		b := openS3(t, server.URL(), server.Bucket(), s3test.AccessKey, s3test.SecretKey)
		t.cleanup(b.Close)
		return backendPutter(b)
	})
	bare := measureSessions(t, func(server *s3test.Server) putter {
		return barePutter(s3Client(server.URL(), s3test.AccessKey, s3test.SecretKey), server.Bucket())
	})
	return []Row{
		atMost("s3.express_sessions_cold", "sessions", product.cold, 1).withBaseline(bare.cold),
		atMost("s3.express_sessions_steady", "sessions", product.steady, 7).withBaseline(bare.steady),
		atMost("s3.express_stalls", "PUTs", product.stalls, 1).withBaseline(bare.stalls),
	}
}

// putter stores one object.
type putter = func(ctx context.Context, name string, p []byte) error

func backendPutter(b backends.Bucket) putter {
	return func(ctx context.Context, name string, p []byte) error { return backends.Write(ctx, b, name, p) }
}

const (
	sessionLife = 3 * time.Second
	sessionTime = 40 * time.Millisecond
	putTime     = 5 * time.Millisecond
	stallTime   = 35 * time.Millisecond
)

type span struct{ start, end time.Time }

func measureSessions(t *trial, open func(*s3test.Server) putter) (l sessionCounts) {
	var mu sync.Mutex
	var sessions []span
	server := startFakeS3(t, s3test.Options{
		SessionLife: sessionLife,
		Latency:     map[string]time.Duration{s3test.CreateSession: sessionTime, s3test.PutObject: putTime},
		Observe: func(op string, received, responded time.Time) {
			if op == s3test.CreateSession {
				mu.Lock()
				defer mu.Unlock()
				sessions = append(sessions, span{received, responded})
			}
		},
	})
	put := open(server)
	start := time.Now()
	_, errs := pacedPuts(t.ctx, put, "cold", 64, 0)
	require.Empty(t, errs)
	l.cold = float64(server.Calls(s3test.CreateSession))
	const rate = 100
	remaining := 3*sessionLife - time.Since(start)
	puts, errs := pacedPuts(t.ctx, put, "steady", int(remaining.Seconds()*rate), time.Second/rate)
	require.Empty(t, errs)
	l.steady = float64(server.Calls(s3test.CreateSession))
	mu.Lock()
	defer mu.Unlock()
	for _, p := range puts {
		if isStalled(p, sessions) {
			l.stalls++
		}
	}
	return l
}

// pacedPuts runs n PUTs in an open loop, and returns the errors of those that failed.
func pacedPuts(ctx context.Context, put putter, dir string, n int, interval time.Duration) ([]span, []error) {
	p := make([]byte, 4<<10)
	puts := make([]span, n)
	errs := openLoop(interval, n, func(i int, _ time.Time) error {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		puts[i].start = time.Now()
		err := put(ctx, fmt.Sprintf("%s/%d", dir, i), p)
		puts[i].end = time.Now()
		return err
	})
	return puts, slices.DeleteFunc(errs, func(err error) bool { return err == nil })
}

// isStalled reports whether a PUT was slow and a CreateSession call completed during it.
func isStalled(put span, sessions []span) bool {
	return put.end.Sub(put.start) >= stallTime && slices.ContainsFunc(sessions, func(s span) bool {
		return s.end.After(put.start) && s.end.Before(put.end)
	})
}
