package trial

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/internal/sleep"
)

// sampledSizes cover the object sizes that the relay writes at the default latency targets, in bytes.
var sampledSizes = []int{16 << 10, 256 << 10, 1 << 20, 4 << 20}

const (
	// maxSampleRounds limits the sampling rounds of a trial. One such round samples each of sampledSizes once.
	maxSampleRounds = 100
	// minSampleInterval is the shortest time between two rounds. It limits the sampler's writes to 1.1 MB/s.
	minSampleInterval = 5 * time.Second
)

// sampler measures the latency of writing and reading each of sampledSizes while the bucket is under load. The relay's
// own objects all have about the same size, but `walbridge savings` needs the latency for any rate.
type sampler struct {
	writer  backends.Bucket
	reader  backends.Bucket
	dir     string
	content []byte
	// puts and gets have an element for each of sampledSizes.
	puts []histogram
	gets []histogram
}

func newSampler(writer, reader backends.Bucket, dir string) *sampler {
	content := make([]byte, slices.Max(sampledSizes))
	_, _ = rand.Read(content) // It never fails.
	return &sampler{
		writer:  writer,
		reader:  reader,
		dir:     dir,
		content: content,
		puts:    make([]histogram, len(sampledSizes)),
		gets:    make([]histogram, len(sampledSizes)),
	}
}

// sampleInterval returns the time between two rounds in a trial of the given duration.
func sampleInterval(duration time.Duration) time.Duration {
	return max(duration/maxSampleRounds, minSampleInterval)
}

// run samples all sizes at intervals until ctx is done. It completes a round that has begun, because a canceled write
// could create its object after the cleanup.
func (s *sampler) run(ctx context.Context, duration time.Duration) {
	for round := 0; ctx.Err() == nil; round++ {
		roundCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestTimeout)
		for i, size := range sampledSizes {
			s.sample(roundCtx, i, fmt.Sprintf("%s/%d-%d", s.dir, round, size))
		}
		cancel()
		_ = sleep.For(ctx, sampleInterval(duration))
	}
}

// sample writes and reads one object of sampledSizes[index]. It drops a failed sample, whose error the client has
// counted. The time to create the object is excluded, because the daemon pre-warms its writers.
func (s *sampler) sample(ctx context.Context, index int, name string) {
	content := s.content[:sampledSizes[index]]
	crc := backends.Checksum(content)
	w, err := s.writer.Create(backends.WithUniqueName(ctx), name) // The relay uses the same kind of write.
	if err != nil {
		return
	}
	start := time.Now()
	appendErr := w.Append(ctx, content, crc)
	putLatency := time.Since(start)
	if err := errors.Join(appendErr, w.Close(ctx)); err != nil {
		return
	}

	read := make([]byte, len(content))
	start = time.Now()
	if err := s.reader.ReadAt(ctx, name, read, 0); err != nil {
		return
	}
	s.gets[index].add(time.Since(start))
	s.puts[index].add(putLatency)
}

// measurements returns the latencies of the sizes that have at least one sample.
func (s *sampler) measurements() []latency.Measurement {
	all := []latency.Measurement{}
	for i, size := range sampledSizes {
		puts := s.puts[i].distribution()
		gets := s.gets[i].distribution()
		if puts.Count == 0 {
			continue
		}
		all = append(all, latency.Measurement{
			Bytes:   size,
			Objects: puts.Count,
			Append:  latency.Percentiles{P50: puts.P50, P99: puts.P99},
			Read:    latency.Percentiles{P50: gets.P50, P99: gets.P99},
		})
	}
	return all
}
