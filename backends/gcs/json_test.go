//go:build integration && release

package gcs_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cloud.google.com/go/storage"
	"google.golang.org/api/option"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/backends/gcs"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
)

// TestConformanceOverJSON checks preconditions, ranges and listings against fake-gcs-server, an independent
// implementation of the JSON API. `make test-release STEP=gcs` installs it.
func TestConformanceOverJSON(t *testing.T) {
	ports, err := process.FreePorts(1)
	require.NoError(t, err)
	url := fmt.Sprintf("http://127.0.0.1:%d", ports[0])
	server, err := process.Start(process.Spec{
		Name: "fake-gcs-server", Path: "fake-gcs-server", Log: filepath.Join(socketdir.New(t), "server.log"),
		Args: []string{"-scheme", "http", "-host", "127.0.0.1", "-port", fmt.Sprint(ports[0]), "-backend", "memory", "-external-url", url},
	})
	require.NoError(t, err)
	t.Cleanup(server.Kill)
	require.NoError(t, server.Await(deadline(t), "the port is open", func(context.Context) error {
		conn, err := net.Dial("tcp", strings.TrimPrefix(url, "http://"))
		if err != nil {
			return err
		}
		return conn.Close()
	}))
	start, n := time.Now().Unix(), atomic.Int64{}
	transport := new(http.Transport)
	defer transport.CloseIdleConnections()
	backendtest.Run(t, func(t *testing.T) backends.Bucket {
		client, err := storage.NewClient(t.Context(), option.WithEndpoint(url+"/storage/v1/"),
			option.WithHTTPClient(&http.Client{Transport: transport}), storage.WithJSONReads())
		require.NoError(t, err)
		name := fmt.Sprintf("walbridge-%d-%d", start, n.Add(1))
		require.NoError(t, client.Bucket(name).Create(t.Context(), "p", nil))
		b, err := gcs.OverJSON(client, gcs.Options{Bucket: name, Prefix: "json"})
		require.NoError(t, err)
		return b
	})
}
