package kafkaclient

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// slowResponse is the time after which a broker that has not responded counts as failing. The client retries for up to a
// minute, during which a command would otherwise print nothing.
const slowResponse = 2 * time.Second

// WarnIfUnreachable returns an option that calls warnf once for each outage of a broker's connection.
func WarnIfUnreachable(warnf func(format string, args ...any)) kgo.Opt {
	return kgo.WithHooks(&brokerWatcher{warnf: warnf})
}

// brokerWatcher warns once about each outage of a broker. It implements hooks of a [kgo.Client].
type brokerWatcher struct {
	warnf func(format string, args ...any)
	// warned has the address of each broker that has been reported, and has not responded since.
	warned sync.Map
}

// OnBrokerConnect reports a broker that cannot be connected to.
func (w *brokerWatcher) OnBrokerConnect(broker kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	w.report(broker, err)
}

// OnBrokerE2E reports a broker that accepts connections but does not respond. It ignores a request that fails
// quickly, because that usually means that an idle connection was closed.
func (w *brokerWatcher) OnBrokerE2E(broker kgo.BrokerMetadata, _ int16, request kgo.BrokerE2E) {
	if request.Err() == nil {
		w.warned.Delete(addressOf(broker))
	} else if request.DurationE2E() > slowResponse {
		w.report(broker, request.Err())
	}
}

func addressOf(broker kgo.BrokerMetadata) string {
	return net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port)))
}

func (w *brokerWatcher) report(broker kgo.BrokerMetadata, err error) {
	if err == nil || errors.Is(err, context.Canceled) || errors.Is(err, kgo.ErrClientClosed) {
		return
	}
	address := addressOf(broker)
	_, wasReported := w.warned.LoadOrStore(address, true)
	if wasReported {
		return
	}
	name := address
	if broker.NodeID >= 0 { // Bootstrap servers have negative IDs.
		name = fmt.Sprintf("%d at %s", broker.NodeID, address)
	}
	w.warnf("Warning: broker %s is unreachable: %v", name, WithRemedy(err))
}

// WithRemedy adds a remedy to the error of a connection that the network has not refused. A broker reports most mismatches of TLS
// and SASL only by closing the connection, so they cannot be told from other errors.
func WithRemedy(err error) error {
	netErr, isNetErr := errors.AsType[*net.OpError](err)
	if isNetErr && netErr.Op == "dial" || errors.Is(err, context.Canceled) {
		return err
	}
	return fmt.Errorf("%w; if the listener has TLS or SASL, pass its client settings with --command-config", err)
}
