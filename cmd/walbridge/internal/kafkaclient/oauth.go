package kafkaclient

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
)

const (
	oauthPackage  = securityPackage + "oauthbearer."
	tokenEndpoint = "sasl.oauthbearer.token.endpoint.url"
	tokenTimeout  = 15 * time.Second
	// maxTokenResponse is in bytes.
	maxTokenResponse = 1 << 20
)

// tokenSource returns an access token. It is called for each connection.
type tokenSource func(context.Context) (string, error)

// oauth returns an OAUTHBEARER mechanism (KIP-768). login holds the JAAS options.
func (s *settings) oauth(login map[string]string) (sasl.Mechanism, error) {
	source, err := s.tokenSource(login)
	if err != nil {
		return nil, err
	}
	extensions := map[string]string{}
	for option, value := range login {
		if name, ok := strings.CutPrefix(option, "extension_"); ok {
			extensions[name] = value
		}
	}
	return oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
		token, tokenErr := source(ctx)
		if tokenErr != nil {
			return oauth.Auth{}, fmt.Errorf("%s: %w", tokenEndpoint, tokenErr)
		}
		return oauth.Auth{Token: token, Extensions: extensions}, nil
	}), nil
}

func (s *settings) tokenSource(login map[string]string) (tokenSource, error) {
	if err := s.requireBuiltin("sasl.oauthbearer.jwt.retriever.class", oauthPackage+"DefaultJwtRetriever",
		oauthPackage+"ClientCredentialsJwtRetriever", oauthPackage+"FileJwtRetriever"); err != nil {
		return nil, err
	}
	if s.get(tokenEndpoint) == "" {
		return nil, errors.New(tokenEndpoint + ": must be set, because unsecured tokens are not supported")
	}
	endpoint, err := url.Parse(s.get(tokenEndpoint))
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s: %w", tokenEndpoint, err)
	case endpoint.Scheme == "http" || endpoint.Scheme == "https":
		return s.clientCredentials(endpoint, login)
	case endpoint.Scheme != "file":
		return nil, errors.New(tokenEndpoint + ": the scheme must be https, http or file")
	}
	return func(context.Context) (string, error) {
		token, readErr := os.ReadFile(cmp.Or(endpoint.Path, endpoint.Opaque))
		return trim(string(token)), readErr
	}, nil
}

// clientCredentials implements the client credentials grant. It does not use golang.org/x/oauth2, which always
// URL-encodes the client ID and secret; by default, Kafka does not.
func (s *settings) clientCredentials(endpoint *url.URL, login map[string]string) (tokenSource, error) {
	for _, key := range []string{"sasl.oauthbearer.assertion.file", "sasl.oauthbearer.assertion.claim.iss"} {
		if s.get(key) != "" {
			return nil, fmt.Errorf("%s: client assertions are not supported; use a client secret or a token file", key)
		}
	}
	const prefix = "sasl.oauthbearer.client.credentials.client." // Since Kafka 4.1.
	id := cmp.Or(s.get(prefix+"id"), trim(login["clientId"]))
	secret := cmp.Or(s.get(prefix+"secret"), trim(login["clientSecret"]))
	if id == "" || secret == "" {
		return nil, fmt.Errorf("%sid and %[1]ssecret, or the JAAS options clientId and clientSecret, must be set",
			prefix)
	}
	if strings.EqualFold(s.get("sasl.oauthbearer.header.urlencode"), "true") {
		id, secret = url.QueryEscape(id), url.QueryEscape(secret)
	}
	form := url.Values{"grant_type": {"client_credentials"}}
	if scope := cmp.Or(s.get("sasl.oauthbearer.scope"), trim(login["scope"])); scope != "" {
		form.Set("scope", scope)
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	if endpoint.Scheme == "https" {
		// The endpoint's ssl.* settings are JAAS options. Those for the brokers do not apply.
		options := &settings{values: login, system: s.system}
		client, err := options.tls()
		if err = cmp.Or(options.err, err); err != nil {
			return nil, fmt.Errorf("JAAS option %w", err)
		}
		client.skipHostname = false // Kafka always verifies the endpoint's host name.
		transport.TLSClientConfig = client.config(endpoint.Hostname())
	}
	return func(ctx context.Context) (string, error) {
		ctx, cancel := context.WithTimeout(ctx, tokenTimeout)
		defer cancel()
		body := strings.NewReader(form.Encode())
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint.String(), body)
		if err != nil {
			return "", err
		}
		request.SetBasicAuth(id, secret)
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		request.Header.Set("Accept", "application/json")
		response, err := transport.RoundTrip(request) // No redirects: the TLS configuration is for one host.
		if err != nil {
			return "", err
		}
		defer response.Body.Close()
		return parseTokenResponse(response)
	}, nil
}

func parseTokenResponse(response *http.Response) (string, error) {
	var body struct {
		AccessToken string `json:"access_token"`
		IDToken     string `json:"id_token"`
		Error       string `json:"error"`
		Description string `json:"error_description"`
	}
	err := json.NewDecoder(io.LimitReader(response.Body, maxTokenResponse)).Decode(&body)
	token := trim(cmp.Or(body.AccessToken, body.IDToken))
	switch {
	case response.StatusCode != http.StatusOK && response.StatusCode != http.StatusCreated:
		return "", errors.New(trim(fmt.Sprintf("HTTP %s %s %s", response.Status, body.Error, body.Description)))
	case err != nil:
		return "", fmt.Errorf("parse the response: %w", err)
	case token == "":
		return "", errors.New("the response has no access_token")
	}
	return token, nil
}
