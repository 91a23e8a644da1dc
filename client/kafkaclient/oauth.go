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
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/walbridge/walbridge/internal/inputfile"
)

const (
	oauthPackage     = securityPackage + "oauthbearer."
	tokenEndpointKey = "sasl.oauthbearer.token.endpoint.url"
	// tokenTimeout limits one request to the token endpoint.
	tokenTimeout = 15 * time.Second
	// maxTokenResponse limits the token endpoint's response, in bytes.
	maxTokenResponse = 1 << 20
)

// tokenSource returns an access token. It is called for each connection.
type tokenSource func(context.Context) (string, error)

// oauthMechanism returns an OAUTHBEARER mechanism (KIP-768). login holds the options of the JAAS login module.
func (s *settings) oauthMechanism(login map[string]string) (sasl.Mechanism, error) {
	source, err := s.tokenSource(login)
	if err != nil {
		return nil, err
	}
	extensions := map[string]string{}
	for option, value := range login {
		name, isExtension := strings.CutPrefix(option, "extension_")
		if isExtension {
			extensions[name] = value
		}
	}
	return oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
		token, tokenErr := source(ctx)
		if tokenErr != nil {
			return oauth.Auth{}, fmt.Errorf("%s: %w", tokenEndpointKey, tokenErr)
		}
		return oauth.Auth{Token: token, Extensions: extensions}, nil
	}), nil
}

// tokenSource returns a source that either requests tokens from an HTTP endpoint, or reads them from a file.
func (s *settings) tokenSource(login map[string]string) (tokenSource, error) {
	err := s.requireBuiltin("sasl.oauthbearer.jwt.retriever.class",
		oauthPackage+"DefaultJwtRetriever", oauthPackage+"ClientCredentialsJwtRetriever", oauthPackage+"FileJwtRetriever")
	if err != nil {
		return nil, err
	}
	if s.get(tokenEndpointKey) == "" {
		return nil, errors.New(tokenEndpointKey + ": must be set, because unsecured tokens are not supported")
	}
	endpoint, err := url.Parse(s.get(tokenEndpointKey))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", tokenEndpointKey, err)
	}

	switch endpoint.Scheme {
	case "http", "https":
		grant, grantErr := s.clientCredentialsGrant(endpoint, login)
		if grantErr != nil {
			return nil, grantErr
		}
		return grant.requestToken, nil
	case "file":
		path := cmp.Or(endpoint.Path, endpoint.Opaque) // A relative path, as in file:token.txt, is opaque.
		return func(context.Context) (string, error) {
			token, readErr := inputfile.Read(path, inputfile.Settings)
			return trim(string(token)), readErr
		}, nil
	default:
		return nil, errors.New(tokenEndpointKey + ": the scheme must be https, http or file")
	}
}

// clientCredentialsGrant exchanges a client ID and secret for an access token (RFC 6749, section 4.4).
//
// golang.org/x/oauth2 is not used, because it always URL-encodes the ID and the secret. By default, Kafka does not.
type clientCredentialsGrant struct {
	endpoint  *url.URL
	transport *http.Transport
	id        string
	secret    string
	// scope may be empty.
	scope string
}

// clientCredentialsGrant reads the credentials from the keys that Kafka 4.1 added, or else from the JAAS options.
func (s *settings) clientCredentialsGrant(endpoint *url.URL, login map[string]string) (*clientCredentialsGrant, error) {
	for _, key := range []string{"sasl.oauthbearer.assertion.file", "sasl.oauthbearer.assertion.claim.iss"} {
		if s.get(key) != "" {
			return nil, fmt.Errorf("%s: client assertions are not supported; use a client secret or a token file", key)
		}
	}
	const (
		idKey     = "sasl.oauthbearer.client.credentials.client.id"
		secretKey = "sasl.oauthbearer.client.credentials.client.secret"
	)
	grant := &clientCredentialsGrant{
		endpoint:  endpoint,
		transport: &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true},
		id:        cmp.Or(s.get(idKey), trim(login["clientId"])),
		secret:    cmp.Or(s.get(secretKey), trim(login["clientSecret"])),
		scope:     cmp.Or(s.get("sasl.oauthbearer.scope"), trim(login["scope"])),
	}
	if grant.id == "" || grant.secret == "" {
		return nil, fmt.Errorf("%s and %s, or the JAAS options clientId and clientSecret, must be set", idKey, secretKey)
	}
	if strings.EqualFold(s.get("sasl.oauthbearer.header.urlencode"), "true") {
		grant.id = url.QueryEscape(grant.id)
		grant.secret = url.QueryEscape(grant.secret)
	}
	if endpoint.Scheme == "https" {
		client, err := s.endpointTLSClient(login)
		if err != nil {
			return nil, fmt.Errorf("JAAS option %w", err)
		}
		grant.transport.TLSClientConfig = client.config(endpoint.Hostname())
	}
	return grant, nil
}

// endpointTLSClient returns the TLS settings for the token endpoint. They are the ssl.* options of the login module.
// The ssl.* keys for the brokers do not apply.
func (s *settings) endpointTLSClient(login map[string]string) (tlsClient, error) {
	options := &settings{values: login, system: s.system}
	client, err := options.tlsClient()
	client.skipHostname = false // Kafka always verifies the endpoint's host name.
	return client, cmp.Or(options.variableErr, err)
}

// requestToken is a tokenSource.
func (g *clientCredentialsGrant) requestToken(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, tokenTimeout)
	defer cancel()
	form := url.Values{"grant_type": {"client_credentials"}}
	if g.scope != "" {
		form.Set("scope", g.scope)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, g.endpoint.String(), strings.NewReader(form.Encode()))
	if err != nil {
		return "", err
	}
	request.SetBasicAuth(g.id, g.secret)
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.Header.Set("Accept", "application/json")
	// RoundTrip follows no redirects. The TLS configuration verifies only the endpoint's own host name.
	response, err := g.transport.RoundTrip(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	return parseTokenResponse(response)
}

// parseTokenResponse returns the access token. Like Kafka, it falls back to the ID token.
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
