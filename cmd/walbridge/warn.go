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

	"github.com/walbridge/walbridge/backends"
)

const (
	// slowResponse is the time after which a broker or a bucket that has not responded counts as failing. Their clients
	// retry for up to a minute, during which a command would otherwise print nothing.
	slowResponse = 2 * time.Second
	// probeInterval is the time between two probes of a healthy bucket.
	probeInterval = 10 * time.Second
)

// warnf prints a line to standard error. On a terminal, the line replaces any progress line.
func warnf(format string, args ...any) {
	if isTerminal(os.Stderr) {
		format = eraseLine + format
	}
	fmt.Fprintf(os.Stderr, format+"\n", args...)
}

// brokerWatcher warns once about each broker whose connection fails. It implements hooks of a [kgo.Client].
type brokerWatcher struct {
	warnf func(format string, args ...any)
	// warned has the address of each broker that has been reported.
	warned sync.Map
}

// OnBrokerConnect reports a broker that cannot be connected to.
func (w *brokerWatcher) OnBrokerConnect(broker kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	w.report(broker, err)
}

// OnBrokerE2E reports a broker that accepts connections but does not respond. It ignores a request that fails
// quickly, because that usually means that an idle connection was closed.
func (w *brokerWatcher) OnBrokerE2E(broker kgo.BrokerMetadata, _ int16, request kgo.BrokerE2E) {
	if request.DurationE2E() > slowResponse {
		w.report(broker, request.Err())
	}
}

func (w *brokerWatcher) report(broker kgo.BrokerMetadata, err error) {
	if err == nil || errors.Is(err, context.Canceled) || errors.Is(err, kgo.ErrClientClosed) {
		return
	}
	address := net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port)))
	_, wasReported := w.warned.LoadOrStore(address, true)
	if wasReported {
		return
	}
	name := address
	if broker.NodeID >= 0 { // Bootstrap servers have negative IDs.
		name = fmt.Sprintf("%d at %s", broker.NodeID, address)
	}
	w.warnf("Warning: broker %s is unreachable: %v", name, err)
}

// watchBucket probes a bucket while a command runs. If two probes in a row fail, it prints a warning and returns. It
// also returns when ctx is done or the bucket is closed.
func watchBucket(ctx context.Context, z backends.Zone) {
	delay := slowResponse // A command that ends sooner needs no probe.
	for {
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return
		}
		delay = probeInterval

		err := probeBucket(ctx, z.Bucket)
		if err != nil {
			err = probeBucket(ctx, z.Bucket)
		}
		if ctx.Err() != nil || errors.Is(err, backends.ErrClosed) {
			return
		}
		if err != nil {
			warnf("Warning: bucket %s is slow or failing: %v", z.Name, err)
			return
		}
	}
}

// probeBucket returns nil if the bucket responds in time to a read of an object that normally does not exist.
func probeBucket(ctx context.Context, bucket backends.Bucket) error {
	ctx, cancel := context.WithTimeout(backends.WithoutRetries(ctx), slowResponse)
	defer cancel()
	err := bucket.ReadAt(ctx, "probe", make([]byte, 1), 0)
	if errors.Is(err, backends.ErrNotFound) {
		return nil
	}
	return err
}
