package azure

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
)

const (
	// The credentials have a cache: they fetch a new token only if the last one is old.
	tokenInterval = time.Minute
	tokenTimeout  = 30 * time.Second
)

// forStorage requests a token for any storage account.
var forStorage = policy.TokenRequestOptions{Scopes: []string{"https://storage.azure.com/.default"}}

// tokenRefresher refreshes the access token in the background. Otherwise the SDK would refresh it during a request,
// whose deadline may always be too short.
type tokens struct {
	source azcore.TokenCredential
	last   atomic.Pointer[azcore.AccessToken]

	stop       context.CancelFunc
	background sync.WaitGroup
}

// keepToken waits for the first token.
func keepToken(ctx context.Context, source azcore.TokenCredential, log *slog.Logger) (*tokens, error) {
	t := &tokens{source: source}
	if _, err := t.fetch(ctx, forStorage); err != nil {
		return nil, err
	}
	life, stop := context.WithCancel(context.Background())
	t.stop = stop
	t.background.Go(func() { t.renew(life, log) })
	return t, nil
}

func (t *tokens) renew(ctx context.Context, log *slog.Logger) {
	tick := time.NewTicker(tokenInterval)
	defer tick.Stop()
	for failed := false; ; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		bounded, cancel := context.WithTimeout(ctx, tokenTimeout)
		_, err := t.fetch(bounded, forStorage)
		cancel()
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			log.Warn("cannot renew; retrying", "what", "token", "expires", t.last.Load().ExpiresOn, "err", err)
		case failed:
			log.Info("renewed", "what", "token")
		}
		failed = err != nil
	}
}

func (t *tokens) fetch(ctx context.Context, o policy.TokenRequestOptions) (azcore.AccessToken, error) {
	token, err := t.source.GetToken(ctx, o)
	if err == nil {
		t.last.Store(&token)
	}
	return token, err
}

// GetToken implements azcore.TokenCredential.
func (t *tokens) GetToken(ctx context.Context, o policy.TokenRequestOptions) (azcore.AccessToken, error) {
	// A claims challenge means that the service rejected the cached token.
	if last := t.last.Load(); o.Claims == "" && time.Now().Before(last.ExpiresOn) {
		return *last, nil
	}
	return t.fetch(ctx, o)
}

func (t *tokens) close() {
	t.stop()
	t.background.Wait()
}

// owner returns the token's principal, for logging.
func (t *tokens) owner() string {
	var claims struct {
		Resource    string `json:"xms_mirid"` // a managed identity
		User        string `json:"upn"`
		Application string `json:"appid"`
		Object      string `json:"oid"`
	}
	_, rest, _ := strings.Cut(t.last.Load().Token, ".")
	payload, _, _ := strings.Cut(rest, ".")
	if text, err := base64.RawURLEncoding.DecodeString(payload); err != nil || json.Unmarshal(text, &claims) != nil {
		return "unknown"
	}
	return cmp.Or(claims.Resource, claims.User, claims.Application, claims.Object, "unknown")
}
