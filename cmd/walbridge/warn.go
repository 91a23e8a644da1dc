package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/term"

	"github.com/walbridge/walbridge/backends"
)

// patience is how long a broker or bucket must be silent to count as failing. Their clients retry for up to a minute.
const patience = 2 * time.Second

func warnf(format string, args ...any) {
	if term.IsTerminal(int(os.Stderr.Fd())) { // Replace the progress line.
		format = eraseLine + format
	}
	fmt.Fprintf(os.Stderr, format+"\n", args...)
}

// brokerWatcher warns once about each broker whose connection fails. It implements hooks of a [kgo.Client].
type brokerWatcher struct {
	warnf  func(format string, args ...any)
	warned sync.Map
}

func (w *brokerWatcher) OnBrokerConnect(broker kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	w.report(broker, err)
}

// OnBrokerE2E reports a broker that accepts connections but does not respond. Other errors come from closed connections.
func (w *brokerWatcher) OnBrokerE2E(broker kgo.BrokerMetadata, _ int16, request kgo.BrokerE2E) {
	if request.DurationE2E() > patience {
		w.report(broker, request.Err())
	}
}

func (w *brokerWatcher) report(broker kgo.BrokerMetadata, err error) {
	address := net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port)))
	if err == nil || errors.Is(err, context.Canceled) || errors.Is(err, kgo.ErrClientClosed) {
		return
	}
	if _, isKnown := w.warned.LoadOrStore(address, true); isKnown {
		return
	}
	if broker.NodeID >= 0 { // Bootstrap servers have negative IDs.
		address = fmt.Sprintf("%d at %s", broker.NodeID, address)
	}
	w.warnf("Warning: broker %s is unreachable: %v", address, err)
}

// watchBucket probes a bucket while a command runs, and warns once if two probes in a row fail. It returns when ctx is
// done or the bucket is closed.
func watchBucket(ctx context.Context, z backends.Zone) {
	for delay, hasFailed := patience, false; ; {
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return
		}
		probe, cancel := context.WithTimeout(backends.WithoutRetries(ctx), patience)
		err := z.Bucket.ReadAt(probe, "probe", make([]byte, 1), 0)
		cancel()
		switch {
		case ctx.Err() != nil || errors.Is(err, backends.ErrClosed):
			return
		case err == nil || errors.Is(err, backends.ErrNotFound):
			delay, hasFailed = 5*patience, false
		case hasFailed:
			warnf("Warning: bucket %s is slow or failing: %v", z.Name, err)
			return
		default:
			delay, hasFailed = 0, true
		}
	}
}
