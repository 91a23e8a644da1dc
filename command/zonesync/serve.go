package zonesync

import (
	"context"
	"net"
	"net/http"
	"time"

	"github.com/walbridge/walbridge/internal/metricserver"
)

// syncInterval is the time between two syncs.
const syncInterval = 30 * time.Second

// Serve syncs until ctx is done, and meanwhile serves the metrics and /readyz.
func (s *Syncer) Serve(ctx context.Context, listener net.Listener) error {
	mux := metricserver.NewMux(metricserver.Handler(s))
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if err := s.Err(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
	return metricserver.Serve(ctx, listener, mux, func(ctx context.Context) { s.Run(ctx, syncInterval) })
}
