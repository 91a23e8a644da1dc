package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/backends/s3/s3test"
)

const (
	outageTime  = time.Minute
	healthyTime = 5 * time.Second
)

// s3Outage writes 100 frames per second to a quorum of three buckets, one of which returns 503 for a minute.
func s3Outage(t *trial) []Row {
	var zones []backends.Zone
	var server *s3test.Server // the last one is the one that fails
	for i := range 3 {
		server = startFakeS3(t, s3test.Options{
			Bucket:  fmt.Sprintf("zone%d--use1-az%d--x-s3", i, i),
			Latency: map[string]time.Duration{s3test.PutObject: putTime},
		})
		b := openS3(t, server.URL(), server.Bucket(), s3test.AccessKey, s3test.SecretKey)
		zones = append(zones, backends.Zone{Name: fmt.Sprint("zone", i), Bucket: b})
	}
	q, err := quorum.New(zones, quorum.Options{})
	require.NoError(t, err)
	t.cleanup(q.Close)
	t.background(q.Run)

	failed := make(chan int, 1)
	go func() {
		total := outageTime + 2*healthyTime
		_, errs := pacedPuts(t.ctx, backendPutter(q), "outage", int(total.Seconds()*100), 10*time.Millisecond)
		failed <- len(errs)
	}()
	requests := func() int { return server.Calls(s3test.PutObject) + server.Calls(s3test.DeleteObjects) }
	time.Sleep(healthyTime)
	before := requests()
	server.Inject(s3test.Fault{Kind: s3test.SlowDown, Times: -1})
	time.Sleep(outageTime)
	requestRate := float64(requests()-before) / outageTime.Seconds()
	server.Heal()
	recovery := recoveryTime(q)
	return []Row{
		atMost("s3.outage_failed", "frames", float64(<-failed), 0),
		atMost("s3.outage_recovery", "s", recovery.Seconds(), 5),
		atMost("s3.outage_requests", "1/s", requestRate, 30),
	}
}

// recoveryTime returns the time until the quorum considers all buckets healthy, or a minute.
func recoveryTime(q *quorum.Bucket) time.Duration {
	start := time.Now()
	isDown := func(z quorum.ZoneStatus) bool { return z.Down }
	for time.Since(start) < time.Minute && slices.ContainsFunc(q.Status().Zones, isDown) {
		time.Sleep(10 * time.Millisecond)
	}
	return time.Since(start)
}
