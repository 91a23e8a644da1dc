package relay

import (
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"golang.org/x/time/rate"

	"github.com/walbridge/walbridge/server/connlimit"
	"github.com/walbridge/walbridge/server/relay/buffer"
	"github.com/walbridge/walbridge/server/relay/health"
)

// The connection limits of ADR 28.
const (
	// maxPending bounds the unauthenticated connections of each listener, and maxPendingBytes the input of each: a TLS
	// handshake with a long certificate chain, and the Handshake message.
	maxPending      = 256
	maxPendingBytes = 48 << 10
	// maxPeerConns bounds the authenticated connections of one follower, and maxConns those of all followers.
	maxPeerConns = 128
	maxConns     = 1024
)

// limits bounds the relay's connections and memory. It is safe for concurrent use.
type limits struct {
	// memory covers the leader side, the follower side and the bucket writes. lagging and requests are shares of it,
	// which leave more than a third to in-sync followers.
	memory, lagging, requests *buffer.Budget
	fetchBytes                int

	logger   *slog.Logger
	logOnce  rate.Sometimes
	rejected *prometheus.CounterVec

	mu         sync.Mutex
	total      int
	byFollower map[int32]int
}

func newLimits(opts Options) *limits {
	memory := buffer.NewBudget(opts.BufferSize)
	return &limits{
		memory: memory, lagging: memory.Share(opts.BufferSize / 2), requests: memory.Share(opts.BufferSize / 8),
		fetchBytes: int(opts.Policy.FetchBytes()), byFollower: map[int32]int{},
		logger: opts.Logger, logOnce: rate.Sometimes{Interval: 10 * time.Second},
		rejected: promauto.With(opts.Registerer).NewCounterVec(prometheus.CounterOpts{
			Name: "walbridge_relay_connections_rejected_total",
			Help: "Connections to the relay's ports that were closed, by reason: evicted before authentication, " +
				"unauthenticated, too_many after authentication, or unannounced on the loopback port.",
		}, []string{"reason"}),
	}
}

// forResponse returns the budget for a Fetch response of n bytes. A response reaches the size limit of a fetch only if
// its follower has a backlog.
func (l *limits) forResponse(n int) *buffer.Budget {
	if n >= l.fetchBytes {
		return l.lagging
	}
	return l.memory
}

// reject counts a closed connection. It logs only some, so that a flood does not fill the log.
func (l *limits) reject(from net.Addr, reason string, details ...any) {
	l.rejected.WithLabelValues(reason).Inc()
	l.logOnce.Do(func() {
		l.logger.With(details...).Warn("relay: connection rejected", "from", from.String(), "reason", reason)
	})
}

// admit counts an authenticated connection until release is called. It fails if that would exceed a limit.
func (l *limits) admit(c *connlimit.Conn, follower int32) (release func(), err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.total >= maxConns || l.byFollower[follower] >= maxPeerConns {
		l.reject(c.RemoteAddr(), "too_many")
		return nil, health.ConnectionLimit.Errorf("too many relay connections: the limit is %d per follower and %d in "+
			"total; lower num.replica.fetchers", maxPeerConns, maxConns)
	}
	l.total++
	l.byFollower[follower]++
	c.Admit()
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.total--
		l.byFollower[follower]--
	}, nil
}
