package kafkaclient

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"golang.org/x/oauth2/clientcredentials"
)

const tokenTimeout = 15 * time.Second

// oauth returns an OAUTHBEARER mechanism that uses the client credentials grant. login holds the JAAS options.
func (s settings) oauth(login map[string]string) (sasl.Mechanism, error) {
	const prefix = "sasl.oauthbearer.client.credentials.client." // Since Kafka 4.1.
	config := clientcredentials.Config{
		TokenURL:     s.get("sasl.oauthbearer.token.endpoint.url"),
		ClientID:     cmp.Or(s.get(prefix+"id"), login["clientId"]),
		ClientSecret: cmp.Or(s.get(prefix+"secret"), login["clientSecret"]),
		Scopes:       strings.Fields(cmp.Or(s.get("sasl.oauthbearer.scope"), login["scope"])),
	}
	if config.TokenURL == "" {
		return nil, errors.New("sasl.oauthbearer.token.endpoint.url: must be set for OAUTHBEARER")
	}
	if config.ClientID == "" || config.ClientSecret == "" {
		return nil, errors.New(`sasl.jaas.config: must have clientId="…" and clientSecret="…"`)
	}
	return oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
		ctx, cancel := context.WithTimeout(ctx, tokenTimeout)
		defer cancel()
		token, err := config.Token(ctx)
		if err != nil {
			return oauth.Auth{}, err
		}
		return oauth.Auth{Token: token.AccessToken}, nil
	}), nil
}
