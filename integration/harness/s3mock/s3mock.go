// Package s3mock runs Adobe's S3Mock, a second independent S3 implementation.
package s3mock

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"path/filepath"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/process"
)

// Server is a running server. It accepts any credentials.
type Server struct {
	process *process.Process
	url     string
}

// Install downloads the server's jars if necessary and returns their class path.
func Install(ctx context.Context) (string, error) {
	dir, err := artifact.Install(ctx, "s3mock")
	return filepath.Join(dir, "libs", "*"), err
}

// Start starts a server with one bucket, stored under dir, and waits until it is ready.
func Start(ctx context.Context, dir, bucket string) (*Server, error) {
	classPath, err := Install(ctx)
	if err != nil {
		return nil, err
	}
	address, err := process.FreeAddress()
	if err != nil {
		return nil, fmt.Errorf("s3mock: %w", err)
	}
	_, port, _ := net.SplitHostPort(address)
	s := &Server{url: "http://" + address}
	s.process, err = process.Serve(ctx, process.Spec{
		Name: "s3mock", Path: "java",
		Args: []string{
			"-Xmx256m", "-XX:TieredStopAtLevel=1", "-cp", classPath, "com.adobe.testing.s3mock.S3MockApplication",
			"--com.adobe.testing.s3mock.httpPort=" + port, "--server.port=0",
			"--com.adobe.testing.s3mock.store.root=" + dir, "--com.adobe.testing.s3mock.store.initialBuckets=" + bucket,
		},
		Log: filepath.Join(dir, "s3mock.log"),
	}, "it has its bucket", func(ctx context.Context) error { return s.headBucket(ctx, bucket) })
	if err != nil {
		return nil, err
	}
	return s, nil
}

func (s *Server) headBucket(ctx context.Context, bucket string) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodHead, s.url+"/"+bucket, nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	_ = response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("bucket %s: status %d", bucket, response.StatusCode)
	}
	return nil
}

// URL is the endpoint.
func (s *Server) URL() string { return s.url }

// Close stops the server.
func (s *Server) Close() { s.process.Kill() }
