package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/server/frame"
)

// lagReport is the JSON line that the daemon process prints when a frame becomes quorum-durable.
type lagReport struct {
	Lags  []float64 // in ms, one for each probe batch
	Error string    `json:",omitempty"`
}

// lagReporter measures the time from a probe batch's LogAppendTime until it is quorum-durable. The timestamp's
// resolution adds up to 1 ms.
type lagReporter struct {
	mu sync.Mutex
	// zones counts the completed appends of each frame. All buckets receive the same buffer, so its address is the key.
	zones map[*byte]int
	out   *json.Encoder
}

// printLags makes the buckets write a lagReport for each frame to out.
func printLags(zones []*discardBucket, out io.Writer) {
	r := &lagReporter{zones: map[*byte]int{}, out: json.NewEncoder(out)}
	for _, z := range zones {
		z.appended = func(_ string, b []byte, _ time.Duration) { r.appended(b, len(zones)) }
	}
}

func (r *lagReporter) appended(b []byte, zones int) {
	now := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.zones[&b[0]]++
	switch r.zones[&b[0]] {
	case zones/2 + 1:
		if _, err := frame.DecodeHeader(b); err != nil {
			return // An incarnation claim, not a frame.
		}
		lags, err := lagsOf(b, now)
		report := lagReport{Lags: lags}
		if err != nil {
			report.Error = err.Error()
		}
		_ = r.out.Encode(report) // Fails only if the parent process has exited.
	case zones:
		delete(r.zones, &b[0])
	}
}

func lagsOf(b []byte, now time.Time) ([]float64, error) {
	f, err := frame.DecodeIndex(b)
	if err != nil {
		return nil, err
	}
	f.Bytes = b
	var lags []float64
	for i, e := range f.Index.Entries {
		if e.Topic != probeTopic {
			continue
		}
		// A batch has batchLength at byte 8, counted from byte 12, and maxTimestamp at byte 35.
		for batches := f.Entry(i); len(batches) > 0; batches = batches[12+binary.BigEndian.Uint32(batches[8:]):] {
			appended := time.UnixMilli(int64(binary.BigEndian.Uint64(batches[35:])))
			lags = append(lags, millis(now.Sub(appended)))
		}
	}
	return lags, nil
}

// lagProbe collects the daemon's lag reports.
type lagProbe struct {
	mu   sync.Mutex
	lags []float64
	last time.Time
	err  error
}

// newLagProbe reads reports in the background until the daemon exits.
func newLagProbe(reports *bufio.Scanner) *lagProbe {
	p := &lagProbe{}
	go func() {
		for reports.Scan() {
			p.record(reports.Bytes())
		}
	}()
	return p
}

func (p *lagProbe) record(line []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last = time.Now()
	var report lagReport
	switch err := json.Unmarshal(line, &report); {
	case err != nil:
		p.err = errors.Join(p.err, fmt.Errorf("parse lag report %q: %w", line, err))
	case report.Error != "":
		p.err = errors.Join(p.err, errors.New(report.Error))
	}
	p.lags = append(p.lags, report.Lags...)
}

// take returns the lags since the last call.
func (p *lagProbe) take() ([]float64, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	lags, err := p.lags, p.err
	p.lags, p.err = nil, nil
	return lags, err
}

// drain waits up to 10 s for the reports to stop, and returns the collected lags.
func (p *lagProbe) drain(ctx context.Context) ([]float64, error) {
	const quiet, timeout = 200 * time.Millisecond, 10 * time.Second
	start := time.Now()
	for {
		p.mu.Lock()
		since := min(time.Since(p.last), time.Since(start))
		p.mu.Unlock()
		switch {
		case since > quiet:
			return p.take()
		case time.Since(start) > timeout:
			return nil, errors.New("timed out waiting for the upload to catch up")
		}
		if err := await.Sleep(ctx, quiet/4); err != nil {
			return nil, err
		}
	}
}
