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
	// tokenInterval is how often the credential is called. Most calls are cheap, because the credential has a cache and
	// fetches a new token only if its last token is old.
	tokenInterval = time.Minute
	// tokenTimeout limits one such call.
	tokenTimeout = 30 * time.Second
)

// storageScope requests a token for any storage account.
var storageScope = policy.TokenRequestOptions{Scopes: []string{"https://storage.azure.com/.default"}}

// tokenRefresher refreshes the access token in the background. Otherwise the SDK would refresh it during a request,
// whose deadline may always be too short.
type tokenRefresher struct {
	source atomic.Pointer[azcore.TokenCredential]
	last   atomic.Pointer[azcore.AccessToken]

	life       context.Context // ends with close
	stop       context.CancelFunc
	background sync.WaitGroup
}

// startTokenRefresher waits for the first token, and then refreshes it in the background until close is called.
func startTokenRefresher(ctx context.Context, source azcore.TokenCredential, log *slog.Logger) (*tokenRefresher, error) {
	t := new(tokenRefresher)
	if err := t.setSource(ctx, source); err != nil {
		return nil, err
	}
	t.life, t.stop = context.WithCancel(context.Background())
	t.background.Go(func() { t.renew(t.life, log) })
	return t, nil
}

// setSource replaces the source and the token, unless the new source cannot get a token.
func (t *tokenRefresher) setSource(ctx context.Context, source azcore.TokenCredential) error {
	token, err := source.GetToken(ctx, storageScope)
	if err == nil {
		t.source.Store(&source)
		t.last.Store(&token)
	}
	return err
}

// renew refreshes the token every tokenInterval until ctx is done. It logs failures, and the first success after a
// failure.
func (t *tokenRefresher) renew(ctx context.Context, log *slog.Logger) {
	tick := time.NewTicker(tokenInterval)
	defer tick.Stop()
	failed := false // whether the previous attempt failed
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		bounded, cancel := context.WithTimeout(ctx, tokenTimeout)
		_, err := t.fetch(bounded, storageScope)
		cancel()
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			log.Warn("cannot refresh credentials; retrying", "kind", "token", "expires", t.last.Load().ExpiresOn, "err", err)
		case failed:
			log.Info("renewed", "kind", "token")
		}
		failed = err != nil
	}
}

// fetch gets a token from the source, and caches it.
func (t *tokenRefresher) fetch(ctx context.Context, o policy.TokenRequestOptions) (azcore.AccessToken, error) {
	token, err := (*t.source.Load()).GetToken(ctx, o)
	if err == nil {
		t.last.Store(&token)
	}
	return token, err
}

// GetToken implements azcore.TokenCredential.
func (t *tokenRefresher) GetToken(ctx context.Context, o policy.TokenRequestOptions) (azcore.AccessToken, error) {
	// A claims challenge means that the service rejected the cached token.
	if last := t.last.Load(); o.Claims == "" && time.Now().Before(last.ExpiresOn) {
		return *last, nil
	}
	return t.fetch(ctx, o)
}

func (t *tokenRefresher) close() {
	t.stop()
	t.background.Wait()
}

// principal returns the token's principal, for logging.
func (t *tokenRefresher) principal() string {
	var claims struct {
		Resource    string `json:"xms_mirid"` // a managed identity
		User        string `json:"upn"`
		Application string `json:"appid"`
		Object      string `json:"oid"`
	}
	// The token is a JWT: header.payload.signature.
	_, rest, _ := strings.Cut(t.last.Load().Token, ".")
	payload, _, _ := strings.Cut(rest, ".")
	text, err := base64.RawURLEncoding.DecodeString(payload)
	if err != nil {
		return "unknown"
	}
	if err := json.Unmarshal(text, &claims); err != nil {
		return "unknown"
	}
	return cmp.Or(claims.Resource, claims.User, claims.Application, claims.Object, "unknown")
}
