package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/s3"
)

const (
	// The connection limits allow for concurrent writes plus a burst of hedged reads. Go's default is two idle
	// connections.
	maxConnections  = 1024
	idleConnections = 256

	// idleTimeout is shorter than the servers', so that a request does not use a connection that is being closed.
	idleTimeout = 15 * time.Second

	// Normally the deadline of the attempt applies. These are for calls without one.
	dialTimeout     = 2 * time.Second
	responseTimeout = 10 * time.Second

	// anyRegion is for S3-compatible servers outside AWS, if no region is set.
	anyRegion = "us-east-1"

	defaultWarmConnections = 4
)

// newBucket loads the configuration, which needs no network if the URL or the environment has everything, and starts
// the background tasks.
func newBucket(ctx context.Context, o Options) (*Bucket, error) {
	o.WarmConnections = cmp.Or(o.WarmConnections, defaultWarmConnections)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if err := o.validate(); err != nil {
		return nil, err
	}
	cfg, err := loadConfig(ctx, o)
	if err != nil {
		return nil, err
	}
	b := &Bucket{options: o, config: cfg, http: newHTTPClient(cfg), clock: newClock()}
	if o.dial != nil {
		b.http.Transport.(*http.Transport).DialContext = o.dial
	}
	b.express = o.ZoneID() != ""
	b.base = newRefresher("credentials", (&chain{options: o, config: cfg}).fetch, o.Logger)
	b.credentials = b.base
	b.client = s3.NewFromConfig(cfg, b.clientOptions)
	if b.express {
		b.credentials = newRefresher("session of the directory bucket", b.createSession, o.Logger)
	}
	if err := b.resolveEndpoint(ctx); err != nil {
		return nil, err
	}
	b.start()
	return b, nil
}

// start starts the tasks that run until Close.
func (b *Bucket) start() {
	ctx, cancel := context.WithCancel(context.Background())
	b.stop = cancel
	b.background.Go(func() { b.base.run(ctx) })
	if b.express {
		b.background.Go(func() { b.credentials.run(ctx) })
	}
	if b.options.WarmConnections > 0 {
		b.background.Go(func() { b.keepWarm(ctx) })
	}
}

// loadConfig returns the host's configuration. Its credentials do not assume o.RoleARN; see chain.
func loadConfig(ctx context.Context, o Options) (aws.Config, error) {
	client := awshttp.NewBuildableClient().WithTransportOptions(tune).WithDialerOptions(func(d *net.Dialer) {
		d.Timeout = dialTimeout
	})
	cfg, err := config.LoadDefaultConfig(ctx, config.WithRegion(o.Region), config.WithSharedConfigProfile(o.Profile),
		config.WithHTTPClient(client))
	if err != nil {
		return aws.Config{}, err
	}
	if err := o.checkName(cfg.Region); err != nil && o.Endpoint == "" {
		return aws.Config{}, fmt.Errorf("the environment's %w; add ?region=… to the zone's URL", err)
	}
	if cfg.Region == "" && o.Endpoint != "" {
		cfg.Region = anyRegion
	}
	if cfg.Region == "" {
		return aws.Config{}, errors.New("no region: add ?region=… to the zone's URL, or set AWS_REGION")
	}
	return cfg, nil
}

func tune(t *http.Transport) {
	t.Protocols = new(http.Protocols)
	t.Protocols.SetHTTP1(true) // with HTTP/2, a lost packet would block all requests of a connection
	t.MaxIdleConns = 0
	t.MaxIdleConnsPerHost = idleConnections
	t.MaxConnsPerHost = maxConnections
	t.IdleConnTimeout = idleTimeout
	t.TLSHandshakeTimeout = dialTimeout
	t.ResponseHeaderTimeout = responseTimeout
	t.DisableCompression = true
	t.WriteBufferSize = 64 << 10 // fewer system calls per frame
	t.ReadBufferSize = 64 << 10
}

// newHTTPClient takes the transport from the configuration, which may have added a CA bundle, so that Close can close
// its connections. It does not follow redirects: they mean that the region is wrong.
func newHTTPClient(cfg aws.Config) *http.Client {
	return &http.Client{
		Transport:     cfg.HTTPClient.(*awshttp.BuildableClient).GetTransport(),
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

func (b *Bucket) clientOptions(o *s3.Options) {
	o.HTTPClient = b.http
	o.Credentials = b.base
	o.ExpressCredentials = (*sessionProvider)(b)
	o.HTTPSignerV4 = b.clock
	o.DisableClockSkewCorrection = true // The clock type corrects the skew.
	o.Retryer = aws.NopRetryer{}
	o.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired
	o.ResponseChecksumValidation = aws.ResponseChecksumValidationWhenRequired
	o.ContinueHeaderThresholdBytes = -1 // Expect: 100-continue would cost a round trip
	o.DisableLogOutputChecksumValidationSkipped = true
	b.options.applyEndpoint(o)
}

func (o Options) applyEndpoint(client *s3.Options) {
	if o.Endpoint != "" {
		client.BaseEndpoint = &o.Endpoint
		client.UsePathStyle = true
	}
}
