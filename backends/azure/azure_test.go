package azure

import (
	"context"
	"encoding/base64"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"

	"github.com/walbridge/walbridge/backends"
)

func TestParseURL(t *testing.T) {
	for zone, want := range map[string]Options{
		"azblob://walbridge1/zone-a":         {Account: "walbridge1", Container: "zone-a"},
		"azblob://walbridge1/zone-a/wal/c1/": {Account: "walbridge1", Container: "zone-a", Prefix: "wal/c1"},
		"azblob://dev/wal?endpoint=http%3A%2F%2F127.0.0.1%3A10000%2Fdev": {
			Account: "dev", Container: "wal", Endpoint: "http://127.0.0.1:10000/dev",
		},
	} {
		if got, err := ParseURL(zone); err != nil || got != want {
			t.Errorf("%s: %+v, %v, want %+v", zone, got, err, want)
		}
	}
	for zone, want := range map[string]string{
		"azblob:///zone-a":                                   "azblob://account/container",
		"azblob://key:secret@a/zone-a":                       "azblob://account/container",
		"azblob://walbridge":                                 "container",
		"azblob://wal-bridge/zone-a":                         "3 to 24 lower-case letters and digits",
		"azblob://walbridge/Zone":                            "3 to 63 lower-case letters",
		"azblob://walbridge/a--b":                            "single hyphens",
		"azblob://walbridge/wal/../c":                        "prefix",
		"azblob://walbridge/wal?region=west":                 "only endpoint is supported",
		"azblob://walbridge/wal?endpoint=host":               "https://host or http://host:port/account",
		"azblob://walbridge/wal/" + strings.Repeat("p", 512): "at most 511",
	} {
		if _, err := ParseURL(zone); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v, want an error containing %q", zone, err, want)
		}
	}
}

func TestAppendBeyondLimits(t *testing.T) {
	b := &Bucket{}
	full := &writer{bucket: b, blocks: Caps.Appends}
	if err := full.Append(t.Context(), nil, 0); !errors.Is(err, backends.ErrTooMany) {
		t.Errorf("Append beyond the block limit: %v, want ErrTooMany", err)
	}
	empty := &writer{bucket: b}
	if err := empty.Append(t.Context(), make([]byte, Caps.MaxAppend+1), 0); !errors.Is(err, backends.ErrTooLarge) {
		t.Errorf("Append of an oversized block: %v, want ErrTooLarge", err)
	}
}

// fakeCredential issues tokens until a given time. Each request takes a second, and each token is valid for an hour.
type fakeCredential struct{ until time.Time }

func (c fakeCredential) GetToken(ctx context.Context, _ policy.TokenRequestOptions) (azcore.AccessToken, error) {
	select {
	case <-time.After(time.Second):
	case <-ctx.Done():
		return azcore.AccessToken{}, ctx.Err()
	}
	if time.Now().After(c.until) {
		return azcore.AccessToken{}, errors.New("no more")
	}
	claims := base64.RawURLEncoding.EncodeToString([]byte(`{"appid": "client-7", "oid": "object-7"}`))
	return azcore.AccessToken{Token: "header." + claims + ".signature", ExpiresOn: time.Now().Add(time.Hour)}, nil
}

// Requests never wait for a token refresh.
func TestTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const works = 12 * time.Hour
		refresher, err := startTokenRefresher(t.Context(), fakeCredential{until: time.Now().Add(works)}, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		defer refresher.close()
		if got := refresher.principal(); got != "client-7" {
			t.Errorf("principal = %q, want client-7", got)
		}
		getToken := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			token, err := refresher.GetToken(ctx, storageScope)
			if err == nil && time.Now().After(token.ExpiresOn) {
				err = errors.New("expired")
			}
			return err
		}
		for range works / time.Minute {
			time.Sleep(time.Minute)
			if err := getToken(); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(50 * time.Minute)
		if err := getToken(); err != nil {
			t.Errorf("GetToken before the cached token expired: %v", err)
		}
		time.Sleep(11 * time.Minute)
		if err := getToken(); err == nil {
			t.Error("GetToken succeeded with an expired token")
		}
	})
}
