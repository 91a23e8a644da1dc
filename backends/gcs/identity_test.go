package gcs

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// The log names the credentials and their source, but no secrets.
func TestIdentity(t *testing.T) {
	t.Setenv("STORAGE_EMULATOR_HOST_GRPC", "")
	for name, c := range map[string]struct{ file, want string }{
		"service account": {
			`{"type": "service_account", "client_email": "wal@p.example", "private_key_id": "k", "private_key": "SECRET"}`,
			"wal@p.example",
		},
		"user": {`{"type": "authorized_user", "client_id": "c", "client_secret": "SECRET", "refresh_token": "SECRET"}`,
			"authorized_user"},
		"broken": {`{`, "unknown"},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "credentials.json")
			require.NoError(t, os.WriteFile(path, []byte(c.file), 0o600))
			t.Setenv("GOOGLE_APPLICATION_CREDENTIALS", path)
			got := detectIdentity(t.Context())
			require.Equal(t, c.want, got.name)
			require.NotContains(t, got.source, "SECRET")
			if c.want != "unknown" {
				require.Equal(t, path, got.source)
			}
		})
	}
}
