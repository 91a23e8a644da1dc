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
	gcloudFile := filepath.Join(home, ".config", "gcloud", "application_default_credentials.json")
	path = cmp.Or(os.Getenv("GOOGLE_APPLICATION_CREDENTIALS"), gcloudFile)
	_, err := os.Stat(path)
	return path, err == nil
}

// watchCredentials returns client options with credentials that are reloaded from their file until Close. Without a
// file it returns no options, and the SDK uses the metadata server or reports the error.
func (b *Bucket) watchCredentials() ([]option.ClientOption, error) {
	path, exists := credentialsFile()
	if !exists || len(b.opts.ClientOptions) > 0 || os.Getenv(emulatorVariable) != "" {
		return nil, nil
	}
	initial, err := detectCredentials()
	if err != nil {
		return nil, err
	}
	tokens := new(reloadableTokens)
	tokens.current.Store(initial)
	ctx, cancel := context.WithCancel(context.Background())
	b.stopWatching = cancel
	b.background.Go(func() { credfile.Watch(ctx, path, initial.JSON(), b.opts.Logger, tokens.reload) })
	reloadable := auth.NewCredentials(&auth.CredentialsOptions{
		TokenProvider:          tokens,
		JSON:                   initial.JSON(),
		QuotaProjectIDProvider: auth.CredentialsPropertyFunc(initial.QuotaProjectID),
		UniverseDomainProvider: auth.CredentialsPropertyFunc(initial.UniverseDomain),
	})
	return []option.ClientOption{option.WithAuthCredentials(reloadable)}, nil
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

// reload reads the file again. It switches to the new credentials only after they have a token, so that no request waits
// for that token.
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
