package gcs

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"sync/atomic"

	"cloud.google.com/go/auth"
	"cloud.google.com/go/auth/credentials"
	"cloud.google.com/go/storage"
	"google.golang.org/api/option"

	"github.com/walbridge/walbridge/backends/internal/credfile"
)

// emulatorVariable makes the SDK connect to another host, without TLS and credentials.
const emulatorVariable = "STORAGE_EMULATOR_HOST_GRPC"

// credentialsFile returns the path where the SDK searches for Application Default Credentials.
func credentialsFile() (path string, exists bool) {
	home, _ := os.UserHomeDir()
	path = cmp.Or(os.Getenv("GOOGLE_APPLICATION_CREDENTIALS"),
		filepath.Join(home, ".config", "gcloud", "application_default_credentials.json"))
	_, err := os.Stat(path)
	return path, err == nil
}

// watchCredentials returns client options with credentials that are reloaded from their file until Close. Without a
// file it returns none, and the SDK uses the metadata server or reports the error.
func (b *Bucket) watchCredentials() ([]option.ClientOption, error) {
	path, exists := credentialsFile()
	if !exists || len(b.opts.ClientOptions) > 0 || os.Getenv(emulatorVariable) != "" {
		return nil, nil
	}
	first, err := detectCredentials()
	if err != nil {
		return nil, err
	}
	tokens := new(reloadableTokens)
	tokens.current.Store(first)
	ctx, cancel := context.WithCancel(context.Background())
	b.stop = cancel
	b.background.Go(func() { credfile.Watch(ctx, path, first.JSON(), b.opts.Logger, tokens.reload) })
	return []option.ClientOption{option.WithAuthCredentials(auth.NewCredentials(&auth.CredentialsOptions{
		TokenProvider:          tokens,
		JSON:                   first.JSON(),
		QuotaProjectIDProvider: auth.CredentialsPropertyFunc(first.QuotaProjectID),
		UniverseDomainProvider: auth.CredentialsPropertyFunc(first.UniverseDomain),
	}))}, nil
}

// detectCredentials loads the file as the storage SDK does: a service account signs its own tokens.
func detectCredentials() (*auth.Credentials, error) {
	return credentials.DetectDefault(&credentials.DetectOptions{
		Scopes:           []string{storage.ScopeFullControl, "https://www.googleapis.com/auth/cloud-platform"},
		UseSelfSignedJWT: true,
	})
}

// reloadableTokens is an auth.TokenProvider whose credentials can be replaced.
type reloadableTokens struct {
	current atomic.Pointer[auth.Credentials]
}

func (r *reloadableTokens) Token(ctx context.Context) (*auth.Token, error) {
	return r.current.Load().Token(ctx)
}

// reload replaces the credentials once the new ones have a token, so that requests do not wait for it.
func (r *reloadableTokens) reload(ctx context.Context) error {
	next, err := detectCredentials()
	if err != nil {
		return err
	}
	if _, err := next.Token(ctx); err != nil {
		return err
	}
	r.current.Store(next)
	return nil
}
