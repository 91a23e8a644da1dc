package azure

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/service"
)

// keyVariable is the environment variable for the account key, as in the Azure CLI.
const keyVariable = "AZURE_STORAGE_KEY"

const (
	// The connection limits allow for concurrent writes plus a burst of hedged reads. Go's default is two idle
	// connections.
	maxConnections  = 1024
	idleConnections = 256
	idleTimeout     = time.Minute

	// These timeouts bound calls whose context has no deadline. Normally the per-attempt deadline applies.
	dialTimeout     = 2 * time.Second
	responseTimeout = 10 * time.Second
)

func newHTTPClient() *http.Client {
	t := &http.Transport{
		Proxy:                 http.ProxyFromEnvironment,
		DialContext:           (&net.Dialer{Timeout: dialTimeout}).DialContext,
		Protocols:             new(http.Protocols),
		MaxIdleConnsPerHost:   idleConnections,
		MaxConnsPerHost:       maxConnections,
		IdleConnTimeout:       idleTimeout,
		TLSHandshakeTimeout:   dialTimeout,
		ResponseHeaderTimeout: responseTimeout,
		DisableCompression:    true,
		WriteBufferSize:       64 << 10, // fewer system calls per frame
		ReadBufferSize:        64 << 10,
	}
	t.Protocols.SetHTTP1(true) // with HTTP/2, a lost packet would block all requests of a connection
	return &http.Client{Transport: t}
}

// requireRequestID rejects a response that would count as a success or as a missing blob, but is not the service's own, such as
// a proxy's page. The service sends a request ID with every response.
type requireRequestID struct{}

// Do implements policy.Policy.
func (requireRequestID) Do(request *policy.Request) (*http.Response, error) {
	response, err := request.Next()
	if err != nil {
		return nil, err
	}
	isConclusive := response.StatusCode < http.StatusMultipleChoices || response.StatusCode == http.StatusNotFound
	if isConclusive && response.Header.Get("X-Ms-Request-Id") == "" {
		_ = response.Body.Close()
		return nil, fmt.Errorf("check the endpoint and any HTTP proxy: the response with status %d is not from Azure Storage", response.StatusCode)
	}
	return response, nil
}

// connect creates the SDK's clients, and logs the identity that they use. It uses the account key if one is set, and
// otherwise the SDK's default credential chain.
func (b *Bucket) connect(ctx context.Context) error {
	o := b.options
	options := &service.ClientOptions{
		ClientOptions: azcore.ClientOptions{
			Transport:        b.http,
			PerRetryPolicies: []policy.Policy{requireRequestID{}},
			Retry:            policy.RetryOptions{MaxRetries: -1}, // The backend uses internal/retry instead.
			Telemetry:        policy.TelemetryOptions{ApplicationID: "walbridge"},
		},
		// Disable "Expect: 100-continue", which adds a round trip to each append after the service has throttled.
		ExpectContinueBehavior: service.ExpectContinueOptions{Mode: service.ExpectContinueModeOff},
	}
	log := o.Logger.With("account", o.Account, "container", o.Container)
	var identity, source string
	if key := os.Getenv(keyVariable); key != "" {
		credential, err := service.NewSharedKeyCredential(o.Account, key)
		if err != nil {
			return fmt.Errorf("%s: %w", keyVariable, err)
		}
		b.service, err = service.NewClientWithSharedKeyCredential(o.ServiceURL(), credential, options)
		if err != nil {
			return err
		}
		identity = "account key"
		source = keyVariable
	} else {
		tokens, err := startDefaultChain(ctx, azcore.ClientOptions{}, log)
		if err != nil {
			return fmt.Errorf("%s is not set, and DefaultAzureCredential failed: %w", keyVariable, err)
		}
		b.tokens = tokens
		b.service, err = service.NewClient(o.ServiceURL(), tokens, options)
		if err != nil {
			return err
		}
		identity = tokens.principal()
		source = "DefaultAzureCredential"
	}
	b.client = b.service.NewContainerClient(o.Container)
	log.Info("bucket credentials resolved", "identity", identity, "source", source)
	return nil
}
