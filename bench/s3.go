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

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/s3"
	"github.com/walbridge/walbridge/backends/s3/s3test"
)

// s3Group measures the S3 backend: sessions and outages on a fake S3 Express, and PUT overhead on a real server.
func s3Group(ctx context.Context) ([]Row, error) {
	return runBenchmarks(ctx,
		benchmark{[]string{"s3.express_sessions_cold", "s3.express_sessions_steady", "s3.express_stalls"}, s3Sessions},
		benchmark{[]string{"s3.put_cpu", "s3.put_p99"}, func(ctx context.Context) ([]Row, error) {
			return withRealBucket(ctx, s3Puts)
		}},
		benchmark{[]string{"s3.outage_failed", "s3.outage_recovery", "s3.outage_requests"}, s3Outage},
	)
}

// setAWSCredentials sets the environment for the default AWS credential chain.
func setAWSCredentials(accessKey, secretKey string) error {
	return errors.Join(os.Setenv("AWS_ACCESS_KEY_ID", accessKey), os.Setenv("AWS_SECRET_ACCESS_KEY", secretKey),
		os.Setenv("AWS_EC2_METADATA_DISABLED", "true"))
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
func s3Sessions(ctx context.Context) ([]Row, error) {
	if err := setAWSCredentials(s3test.AccessKey, s3test.SecretKey); err != nil {
		return nil, err
	}
	product, err := measureSessions(ctx, func(server *s3test.Server) (putter, func() error, error) {
		b, err := s3.Open(ctx, s3.Options{Bucket: server.Bucket(), Endpoint: server.URL(), Region: s3test.Region})
		if err != nil {
			return nil, nil, err
		}
		return func(ctx context.Context, name string, p []byte) error { return backends.Write(ctx, b, name, p) }, b.Close, nil
	})
	if err != nil {
		return nil, err
	}
	bare, err := measureSessions(ctx, func(server *s3test.Server) (putter, func() error, error) {
		client := s3Client(server.URL(), s3test.AccessKey, s3test.SecretKey)
		return func(ctx context.Context, name string, p []byte) error {
			return barePut(ctx, client, server.Bucket(), name, p)
		}, func() error { return nil }, nil
	})
	if err != nil {
		return nil, err
	}
	return []Row{
		atMost("s3.express_sessions_cold", "sessions", product.cold, 1).withBaseline(bare.cold),
		atMost("s3.express_sessions_steady", "sessions", product.steady, 7).withBaseline(bare.steady),
		atMost("s3.express_stalls", "PUTs", product.stalls, 1).withBaseline(bare.stalls),
	}, nil
}

// putter stores one object.
type putter = func(ctx context.Context, name string, p []byte) error

const (
	sessionLife = 3 * time.Second
	sessionTime = 40 * time.Millisecond
	putTime     = 5 * time.Millisecond
	stallTime   = 35 * time.Millisecond
)

type span struct{ start, end time.Time }

func measureSessions(ctx context.Context, open func(*s3test.Server) (putter, func() error, error)) (
	l sessionCounts, err error,
) {
	var mu sync.Mutex
	var sessions []span
	server, err := s3test.Start(s3test.Options{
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
	if err != nil {
		return l, err
	}
	defer server.Close()
	put, closeClient, err := open(server)
	if err != nil {
		return l, err
	}
	start := time.Now()
	if _, err := pacedPuts(ctx, put, "cold", 64, 0); err != nil {
		return l, err
	}
	l.cold = float64(server.Calls(s3test.CreateSession))
	const rate = 100
	remaining := 3*sessionLife - time.Since(start)
	puts, err := pacedPuts(ctx, put, "steady", int(remaining.Seconds()*rate), time.Second/rate)
	if err != nil {
		return l, err
	}
	l.steady = float64(server.Calls(s3test.CreateSession))
	mu.Lock()
	defer mu.Unlock()
	for _, p := range puts {
		if isStalled(p, sessions) {
			l.stalls++
		}
	}
	return l, closeClient()
}

// pacedPuts runs n PUTs in an open loop, and joins all their errors.
func pacedPuts(ctx context.Context, put putter, dir string, n int, interval time.Duration) ([]span, error) {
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
	return puts, errors.Join(errs...)
}

// isStalled reports whether a PUT was slow and a CreateSession call completed during it.
func isStalled(put span, sessions []span) bool {
	return put.end.Sub(put.start) >= stallTime && slices.ContainsFunc(sessions, func(s span) bool {
		return s.end.After(put.start) && s.end.Before(put.end)
	})
}
