package main

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/server/frame"
)

// lagReporter measures the time from a probe batch's LogAppendTime until it is quorum-durable. The timestamp's
// resolution adds up to 1 ms.
type lagReporter struct {
	mu sync.Mutex
	// zones counts the completed appends of each frame. All buckets receive the same buffer, so its address is the key.
	zones map[*byte]int
	out   *json.Encoder
}

// printLags makes the buckets write a line to out when a frame becomes quorum-durable: a JSON array with the lag of
// each probe batch in ms, or a JSON string with an error.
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
		// Encode fails only if the parent process has exited.
		if lags, err := lagsOf(b, now); err != nil {
			_ = r.out.Encode(err.Error())
		} else {
			_ = r.out.Encode(lags)
		}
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
	var lags []float64
	if json.Unmarshal(line, &lags) != nil {
		p.err = errors.Join(p.err, fmt.Errorf("lag report: %s", line))
	}
	p.lags = append(p.lags, lags...)
}

// take returns the lags since the last call.
func (p *lagProbe) take(t *trial) (lags []float64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	err := p.err
	lags, p.lags, p.err = p.lags, nil, nil
	require.NoError(t, err)
	return lags
}

// drain waits up to 10 s for the reports to stop, and returns the collected lags.
func (p *lagProbe) drain(t *trial) []float64 {
	const quiet, timeout = 200 * time.Millisecond, 10 * time.Second
	for start := time.Now(); ; time.Sleep(quiet / 4) {
		p.mu.Lock()
		since := min(time.Since(p.last), time.Since(start))
		p.mu.Unlock()
		if since > quiet {
			return p.take(t)
		}
		require.Less(t, time.Since(start), timeout, "the upload did not catch up")
	}
}
