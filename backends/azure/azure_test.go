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
	"github.com/stretchr/testify/require"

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
		got, err := ParseURL(zone)
		require.NoError(t, err)
		require.Equal(t, want, got)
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
		_, err := ParseURL(zone)
		require.ErrorContains(t, err, want, zone)
		require.NotContains(t, err.Error(), "secret")
	}
}

func TestAppendBeyondLimits(t *testing.T) {
	b := &Bucket{}
	full := b.newWriter("full", nil)
	full.Store = func(context.Context, []byte, uint32, int64) error { return nil }
	for range Caps.Appends {
		require.NoError(t, full.Append(t.Context(), nil, 0))
	}
	require.ErrorIs(t, full.Append(t.Context(), nil, 0), backends.ErrTooMany)
	empty := b.newWriter("empty", nil)
	require.ErrorIs(t, empty.Append(t.Context(), make([]byte, Caps.MaxAppend+1), 0), backends.ErrTooLarge)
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
		require.NoError(t, err)
		defer refresher.close()
		require.Equal(t, "client-7", refresher.principal())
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
			require.NoError(t, getToken())
		}
		time.Sleep(50 * time.Minute)
		require.NoError(t, getToken(), "GetToken before the cached token expired")
		time.Sleep(11 * time.Minute)
		require.Error(t, getToken(), "with an expired token")
	})
}
