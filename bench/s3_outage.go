package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/backends/s3"
	"github.com/walbridge/walbridge/backends/s3/s3test"
)

const (
	outageTime  = time.Minute
	healthyTime = 5 * time.Second
)

// s3Outage writes 100 frames per second to a quorum of three buckets, one of which returns 503 for a minute.
func s3Outage(ctx context.Context) (rows []Row, err error) {
	if err := setAWSCredentials(s3test.AccessKey, s3test.SecretKey); err != nil {
		return nil, err
	}
	var zones []backends.Zone
	var server *s3test.Server // the last one is the one that fails
	for i := range 3 {
		server, err = s3test.Start(s3test.Options{
			Bucket:  fmt.Sprintf("zone%d--use1-az%d--x-s3", i, i),
			Latency: map[string]time.Duration{s3test.PutObject: putTime},
		})
		if err != nil {
			return nil, err
		}
		defer server.Close()
		b, openErr := s3.Open(ctx, s3.Options{Bucket: server.Bucket(), Endpoint: server.URL(), Region: s3test.Region})
		if openErr != nil {
			return nil, openErr
		}
		zones = append(zones, backends.Zone{Name: fmt.Sprint("zone", i), Bucket: b})
	}
	q, err := quorum.New(zones, quorum.Options{})
	if err != nil {
		return nil, err
	}
	running, stop := context.WithCancel(ctx)
	ran := make(chan error, 1)
	go func() { ran <- q.Run(running) }()
	defer func() {
		stop()
		<-ran
		err = errors.Join(err, q.Close())
	}()

	return (&outage{q: q, server: server}).run(ctx)
}

// outage holds the quorum and its failing server.
type outage struct {
	q      *quorum.Bucket
	server *s3test.Server
}

func (o *outage) run(ctx context.Context) ([]Row, error) {
	results := make(chan error, 1)
	total := outageTime + 2*healthyTime
	go func() {
		put := func(ctx context.Context, name string, p []byte) error { return backends.Write(ctx, o.q, name, p) }
		_, err := pacedPuts(ctx, put, "outage", int(total.Seconds()*100), 10*time.Millisecond)
		results <- err
	}()
	time.Sleep(healthyTime)
	before := o.requests()
	o.server.Inject(s3test.Fault{Kind: s3test.SlowDown, Times: -1})
	time.Sleep(outageTime)
	requests := float64(o.requests()-before) / outageTime.Seconds()
	o.server.Heal()
	recoveryTime := o.recoveryTime()
	err := <-results
	return []Row{
		atMost("s3.outage_failed", "frames", float64(countErrors(err)), 0),
		atMost("s3.outage_recovery", "s", recoveryTime.Seconds(), 5),
		atMost("s3.outage_requests", "1/s", requests, 30),
	}, nil
}

// requests counts the writes and deletions that the failing bucket has received.
func (o *outage) requests() int {
	return o.server.Calls(s3test.PutObject) + o.server.Calls(s3test.DeleteObjects)
}

// recoveryTime returns the time until the quorum considers all buckets healthy.
func (o *outage) recoveryTime() time.Duration {
	start := time.Now()
	for time.Since(start) < time.Minute {
		down := false
		for _, z := range o.q.Status().Zones {
			down = down || z.Down
		}
		if !down {
			break
		}
		time.Sleep(10 * time.Millisecond)
	}
	return time.Since(start)
}

// countErrors counts the errors that were joined.
func countErrors(err error) int {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		return len(joined.Unwrap())
	}
	if err != nil {
		return 1
	}
	return 0
}
