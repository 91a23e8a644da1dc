//go:build testbench

package gcs_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cloud.google.com/go/storage"
	"github.com/stretchr/testify/require"
	"google.golang.org/api/option"
	"google.golang.org/grpc"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/backends/gcs"
	"github.com/walbridge/walbridge/backends/gcs/gcstest"
)

// TestConformanceOfTestbench runs against github.com/googleapis/storage-testbench. No package registry has that
// server, so this test belongs to no tier. Set _GRPC_SERVER_THREAD_COUNT = 100 in testbench/grpc_server.py, then:
//
//	python3 testbench_run.py localhost 9000 10
//	curl 'http://localhost:9000/start_grpc?port=8888'
//	WALBRIDGE_STORAGE_TESTBENCH=localhost:8888 go test -tags testbench ./backends/gcs
func TestConformanceOfTestbench(t *testing.T) {
	address := os.Getenv("WALBRIDGE_STORAGE_TESTBENCH")
	require.NotEmpty(t, address, "set WALBRIDGE_STORAGE_TESTBENCH to the server's gRPC address")
	options := gcstest.ClientOptions(address)
	client, err := storage.NewGRPCClient(t.Context(), append(options, storage.WithDisabledClientMetrics())...)
	require.NoError(t, err)
	defer client.Close()
	started, n := time.Now().Unix(), atomic.Int64{}
	for mode, attrs := range map[gcs.Mode]*storage.BucketAttrs{
		gcs.Regional: {Location: "US-EAST1"},
		gcs.Zonal:    {Location: "US-EAST1", StorageClass: "RAPID"},
	} {
		t.Run(string(mode), func(t *testing.T) {
			backendtest.Run(t, func(t *testing.T) backends.Bucket {
				name := fmt.Sprintf("walbridge-%d-%d", started, n.Add(1))
				require.NoError(t, client.Bucket(name).Create(t.Context(), "p", attrs))
				b := new(disconnectingBucket)
				dialer := option.WithGRPCDialOption(grpc.WithContextDialer(b.dial))
				opened, err := gcs.Open(t.Context(), gcs.Options{Bucket: name, Mode: mode, ClientOptions: append(options, dialer)})
				require.NoError(t, err)
				t.Cleanup(func() { _ = opened.Close() })
				b.Bucket = opened
				return b
			})
		})
	}
}

// disconnectingBucket breaks its connections after each Seal. Unlike the real service, the testbench checks a writer only
// when its stream opens, so only the rejection of a reconnect can be tested there.
type disconnectingBucket struct {
	*gcs.Bucket
	mu    sync.Mutex
	conns []net.Conn
}

func (b *disconnectingBucket) dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.conns = append(b.conns, conn)
	return conn, nil
}

func (b *disconnectingBucket) Seal(ctx context.Context, dir string) error {
	err := b.Bucket.Seal(ctx, dir)
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, conn := range b.conns {
		_ = conn.Close()
	}
	return err
}
