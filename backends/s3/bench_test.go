package s3_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/s3"
	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/testca"
)

// BenchmarkRequest measures sequential requests over HTTPS. The results include the work of the in-process server.
func BenchmarkRequest(b *testing.B) {
	environment(b, s3test.AccessKey, s3test.SecretKey)
	certificate, bundle := testca.New(b).Issue(b, "bucket", "127.0.0.1"), filepath.Join(b.TempDir(), "ca.pem")
	require.NoError(b, os.WriteFile(bundle, certificate.CertPEM, 0o600))
	b.Setenv("AWS_CA_BUNDLE", bundle)
	server, err := s3test.Start(s3test.Options{Certificate: &certificate.TLS, Keep: 64 << 20})
	require.NoError(b, err)
	b.Cleanup(server.Close)
	bucket, objects := open(b, s3.Options{Bucket: server.Bucket(), Endpoint: server.URL(), Region: s3test.Region}), 0
	put := func(b *testing.B, content []byte) (name string) {
		objects++
		name = fmt.Sprintf("bench/%d", objects)
		require.NoError(b, backends.Write(b.Context(), bucket, name, content))
		return name
	}
	for _, size := range []int{8 << 10, 300 << 10} {
		content := make([]byte, size)
		b.Run(fmt.Sprintf("op=put/bytes=%d", size), func(b *testing.B) {
			for b.Loop() {
				put(b, content)
			}
		})
		b.Run(fmt.Sprintf("op=get/bytes=%d", size), func(b *testing.B) {
			name := put(b, content)
			for b.Loop() {
				require.NoError(b, bucket.ReadAt(b.Context(), name, content, 0))
			}
		})
	}
}
