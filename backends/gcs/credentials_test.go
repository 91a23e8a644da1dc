package gcs

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cloud.google.com/go/storage"
	"github.com/stretchr/testify/require"
	"google.golang.org/api/option"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/walbridge/walbridge/backends/internal/credfile"
)

// trustedTransport is a plaintext transport over which gRPC sends tokens.
type trustedTransport struct {
	credentials.TransportCredentials
}

func (trustedTransport) AuthType() string               { return "test" }
func (trustedTransport) Info() credentials.ProtocolInfo { return credentials.ProtocolInfo{} }

func (t trustedTransport) ClientHandshake(
	_ context.Context, _ string, conn net.Conn,
) (net.Conn, credentials.AuthInfo, error) {
	return conn, t, nil
}

func TestRotatedCredentialsFile(t *testing.T) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(t, err)
	keyPEM := pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})
	serviceAccount := func(keyID string) []byte {
		text, marshalErr := json.Marshal(map[string]string{"type": "service_account", "client_email": "wal@p.example",
			"private_key_id": keyID, "private_key": string(keyPEM)})
		require.NoError(t, marshalErr)
		return text
	}
	path := filepath.Join(t.TempDir(), "credentials.json")
	require.NoError(t, os.WriteFile(path, serviceAccount("first"), 0o600))
	t.Setenv("GOOGLE_APPLICATION_CREDENTIALS", path)
	t.Setenv(emulatorVariable, "")

	synctest.Test(t, func(t *testing.T) {
		var header atomic.Value // of the last request's JWT
		server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
			token := strings.Join(metadata.ValueFromIncomingContext(stream.Context(), "authorization"), "")
			encoded, _, _ := strings.Cut(strings.TrimPrefix(token, "Bearer "), ".")
			decoded, _ := base64.RawURLEncoding.DecodeString(encoded)
			header.Store(string(decoded))
			return stream.SendMsg(&emptypb.Empty{})
		}))
		network := bufconn.Listen(1 << 16)
		go func() { _ = server.Serve(network) }()
		defer server.Stop()
		b, openErr := Open(t.Context(), Options{Bucket: "b", transport: []option.ClientOption{
			option.WithEndpoint("passthrough:///fake"),
			option.WithGRPCDialOption(grpc.WithTransportCredentials(trustedTransport{insecure.NewCredentials()})),
			option.WithGRPCDialOption(grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
				return network.DialContext(ctx)
			})),
		}})
		require.NoError(t, openErr)
		defer b.Close()

		for _, step := range []struct {
			content []byte
			keyID   string
		}{
			{serviceAccount("second"), "second"},
			{serviceAccount("truncated")[:100], "second"},
			{nil, "second"},
			{serviceAccount("third"), "third"},
		} {
			require.NoError(t, os.WriteFile(path, step.content, 0o600))
			time.Sleep(credfile.PollInterval)
			synctest.Wait()
			for _, client := range []*storage.BucketHandle{b.writes, b.reads} {
				_, attrsErr := client.Attrs(t.Context())
				require.NoError(t, attrsErr)
				require.Contains(t, header.Load(), `"kid":"`+step.keyID+`"`)
			}
		}
	})
}
