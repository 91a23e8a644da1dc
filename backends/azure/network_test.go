package azure

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/test/bufconn"

	"github.com/walbridge/walbridge/backends/backendtest"
)

// dialedAt is the key of a connection's age in the context of its requests.
type dialedAt struct{}

// openInMemory returns a Bucket whose requests go to the handler. It works in a synctest bubble.
func openInMemory(t *testing.T, handler http.HandlerFunc) *Bucket {
	t.Setenv(keyVariable, "a2V5")
	listener := bufconn.Listen(1 << 16)
	server := &http.Server{Handler: handler, ConnContext: func(ctx context.Context, _ net.Conn) context.Context {
		return context.WithValue(ctx, dialedAt{}, time.Now())
	}}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { _ = server.Close() })

	options := Options{Account: "account", Container: "wal", Endpoint: "http://127.0.0.1", Logger: slog.New(slog.DiscardHandler)}
	b := &Bucket{options: options, http: newHTTPClient()}
	b.http.Transport.(*http.Transport).DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
		return listener.DialContext(ctx)
	}
	require.NoError(t, b.connect(t.Context()))
	t.Cleanup(func() { require.NoError(t, b.Close()) })
	return b
}

func TestForeignResponses(t *testing.T) {
	for _, status := range []int{http.StatusOK, http.StatusCreated, http.StatusAccepted, http.StatusNotFound} {
		t.Run(fmt.Sprint(status), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := openInMemory(t, func(w http.ResponseWriter, _ *http.Request) {
					w.WriteHeader(status)
					fmt.Fprint(w, "<html>no Azure here</html>")
				})
				backendtest.WantUnavailable(t, b, "a")
			})
		})
	}
}

// A request that times out closes its connection, and the other dead connections expire.
func TestDeadConnectionsAreReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		death := time.Now().Add(time.Second)
		b := openInMemory(t, func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			if r.Context().Value(dialedAt{}).(time.Time).Before(death) && !time.Now().Before(death) {
				<-r.Context().Done()
				return
			}
			time.Sleep(time.Millisecond)
			w.Header().Set("X-Ms-Request-Id", "1")
			w.WriteHeader(http.StatusCreated)
		})
		create := func() error {
			_, err := b.Create(backendtest.Within(t, 2*time.Second), "a")
			return err
		}
		var burst sync.WaitGroup
		for range 50 {
			burst.Go(func() { assert.NoError(t, create()) })
		}
		burst.Wait()

		time.Sleep(time.Until(death))
		require.Error(t, create())
		for create() != nil {
			require.LessOrEqual(t, time.Since(death), time.Minute, "requests still fail")
		}
		t.Logf("the first request succeeded after %v", time.Since(death))
	})
}
