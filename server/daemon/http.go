package daemon

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/daemon/connlimit"
)

// maxScrapers bounds the connections to metrics_listen, none of which is authenticated.
const maxScrapers = 32

// livenessHandler serves the Kubernetes liveness probe. It returns 503 if the last heartbeat is older than timeout.
type livenessHandler struct {
	timeout time.Duration
	last    atomic.Pointer[time.Time]
}

func newLivenessHandler(timeout time.Duration) *livenessHandler {
	h := &livenessHandler{timeout: timeout}
	h.heartbeat()
	return h
}

func (h *livenessHandler) heartbeat() {
	now := time.Now()
	h.last.Store(&now)
}

func (h *livenessHandler) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	if age := time.Since(*h.last.Load()); age > h.timeout {
		http.Error(w, fmt.Sprintf("stuck for %v", age), http.StatusServiceUnavailable)
	}
}

// serveHTTP serves metrics, and profiles on the admin socket, if they are configured.
func serveHTTP(c *config.Config, registry *prometheus.Registry, liveness http.Handler, logger *slog.Logger) (
	stop func(), err error,
) {
	var servers []*http.Server
	stop = func() {
		for _, s := range servers {
			_ = s.Close()
		}
	}
	metrics := http.NewServeMux()
	metrics.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{Registry: registry}))
	metrics.Handle("GET /livez", liveness)
	if c.MetricsListen != "" {
		l, err := net.Listen("tcp", c.MetricsListen)
		if err != nil {
			return nil, fmt.Errorf("metrics_listen: %w", err)
		}
		servers = append(servers, startHTTP(connlimit.Listen(l, maxScrapers), metrics, logger))
	}
	if c.AdminListen != "" {
		u, err := url.Parse(c.AdminListen)
		if err != nil {
			stop()
			return nil, fmt.Errorf("admin_listen: %w", err)
		}
		l, err := listenUnix(u.Path, 0o600, -1)
		if err != nil {
			stop()
			return nil, fmt.Errorf("admin_listen: %w", err)
		}
		servers = append(servers, startHTTP(l, adminHandler(metrics), logger))
	}
	return stop, nil
}

func adminHandler(metrics http.Handler) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", metrics)
	mux.HandleFunc("GET /debug/pprof/", pprof.Index)
	mux.HandleFunc("GET /debug/pprof/cmdline", pprof.Cmdline)
	mux.HandleFunc("GET /debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("GET /debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("GET /debug/pprof/trace", pprof.Trace)
	return mux
}

func startHTTP(l net.Listener, h http.Handler, logger *slog.Logger) *http.Server {
	// The write timeout must be long enough for CPU profiles.
	s := &http.Server{
		Handler: h, ReadHeaderTimeout: 5 * time.Second, WriteTimeout: 2 * time.Minute, IdleTimeout: time.Minute,
		MaxHeaderBytes: 16 << 10,
	}
	go func() {
		if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			logger.Error("cannot serve metrics and profiles", "listen", l.Addr().String(), "err", err)
		}
	}()
	return s
}
