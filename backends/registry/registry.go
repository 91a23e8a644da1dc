// Package registry maps bucket URLs to backends. To add a backend, add its URL scheme to the schemes table.
//
// Only the CLI imports this package, so that the server does not depend on any cloud SDK.
package registry

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"net/url"
	"slices"
	"strings"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/azure"
	"github.com/walbridge/walbridge/backends/file"
	"github.com/walbridge/walbridge/backends/gcs"
	"github.com/walbridge/walbridge/backends/s3"
)

// schemes maps each URL scheme to the parser of its URLs.
var schemes = map[string]func(bucketURL string) (Location, error){
	"file":   parseFile,
	"s3":     parseS3,
	"gs":     parseGCS,
	"azblob": parseAzure,
}

// maxAppend is the maximum append size in bytes that the file, S3 and GCS backends support.
const maxAppend = 1 << 30

// Location holds the properties of a bucket that can be derived from its URL.
type Location struct {
	// Caps is a lower bound on the capabilities of the opened bucket.
	Caps backends.Caps
	// Cloud is the name of the provider's price list. It is set only if one list covers all regions.
	Cloud string
	// ZoneID is the availability zone of an S3 directory bucket, such as use1-az4.
	ZoneID string
	// Region is the region parameter of an S3 URL.
	Region string
	// Regional reports whether the bucket is known to span a region. It is false for a gs:// URL without a mode.
	Regional bool

	// open connects to the bucket.
	open func(context.Context, *slog.Logger) (backends.Bucket, error)
	// checkRoute is nil unless the bucket can be in AWS.
	checkRoute backends.RouteCheck
	// endpoint returns the URL of the bucket's server. It is nil for a file system.
	endpoint func(context.Context) (*url.URL, error)
	// isThirdParty is nil unless the URL's scheme is s3.
	isThirdParty func(context.Context) bool
}

// IsThirdParty reports whether the URL or the host's AWS configuration names an S3-compatible server outside AWS. Region and ZoneID
// then do not determine the bucket's prices.
func (l Location) IsThirdParty(ctx context.Context) bool {
	return l.isThirdParty != nil && l.isThirdParty(ctx)
}

// Parse validates a bucket URL without I/O. The error may contain secrets from the URL; see [backends.RedactError].
func Parse(bucketURL string) (Location, error) {
	u, err := url.Parse(bucketURL)
	if err != nil {
		return Location{}, err
	}
	if backends.HasPassword(bucketURL) {
		return Location{}, backends.ErrPasswordInURL
	}
	parse, ok := schemes[u.Scheme]
	if !ok {
		known := strings.Join(slices.Sorted(maps.Keys(schemes)), ", ")
		return Location{}, fmt.Errorf("bucket %q: unknown scheme %q: must be %s", bucketURL, u.Scheme, known)
	}
	return parse(bucketURL)
}

// Validate returns an error if [Parse] rejects the URL.
func Validate(bucketURL string) error {
	_, err := Parse(bucketURL)
	return err
}

// Open opens the bucket at a URL. Its errors are redacted.
func Open(ctx context.Context, bucketURL string, logger *slog.Logger) (backends.Bucket, error) {
	location, err := Parse(bucketURL)
	if err != nil {
		return nil, backends.RedactError(err, bucketURL)
	}
	if proxy := location.Proxy(ctx); proxy != "" {
		logger.Warn("bucket requests use an HTTP proxy; its traffic may cost more than the relay saves",
			"url", backends.RedactURL(bucketURL), "proxy", proxy, "remedy", "add the bucket's domain to NO_PROXY, and restart the daemon")
	}
	bucket, err := location.open(ctx, logger)
	return bucket, backends.RedactError(err, bucketURL)
}

func parseFile(bucketURL string) (Location, error) {
	u, err := url.Parse(bucketURL)
	if err != nil || u.Host != "" || !strings.HasPrefix(u.Path, "/") {
		return Location{}, fmt.Errorf("bucket %q: must be file:///absolute/path", bucketURL)
	}
	return Location{
		Caps: backends.Caps{Appends: math.MaxInt, MaxAppend: maxAppend, FreeRequests: true},
		open: func(ctx context.Context, _ *slog.Logger) (backends.Bucket, error) {
			return file.Open(ctx, u.Path)
		},
	}, nil
}

func parseS3(bucketURL string) (Location, error) {
	options, err := s3.ParseURL(bucketURL)
	location := Location{
		Caps:     backends.Caps{Appends: 1, MaxAppend: maxAppend, Zonal: options.ZoneID() != ""},
		ZoneID:   options.ZoneID(),
		Region:   options.Region,
		Regional: options.ZoneID() == "",
		open: func(ctx context.Context, logger *slog.Logger) (backends.Bucket, error) {
			withLogger := options
			withLogger.Logger = logger
			return s3.Open(ctx, withLogger)
		},
		endpoint: func(ctx context.Context) (*url.URL, error) {
			return s3.ResolveEndpoint(ctx, options)
		},
		isThirdParty: func(ctx context.Context) bool {
			return s3.IsThirdParty(ctx, options)
		},
	}
	if !options.HasCustomEndpoint() {
		location.checkRoute = func(ctx context.Context) backends.Route {
			return s3.CheckRoute(ctx, options)
		}
	}
	return location, err
}

func parseGCS(bucketURL string) (Location, error) {
	options, err := gcs.ParseURL(bucketURL)
	// Without a mode in the URL, appends and sealing are unknown until the bucket is opened.
	caps := backends.Caps{Appends: 1, MaxAppend: maxAppend, Provisional: options.Mode == ""}
	if options.Mode == gcs.Zonal {
		caps.Appends = math.MaxInt
		caps.Seals = true
		caps.Zonal = true
	}
	return Location{
		Caps:     caps,
		Cloud:    "gcp",
		Regional: options.Mode == gcs.Regional,
		open: func(ctx context.Context, logger *slog.Logger) (backends.Bucket, error) {
			options.Logger = logger
			return gcs.Open(ctx, options)
		},
		endpoint: func(context.Context) (*url.URL, error) {
			return gcs.Endpoint(), nil
		},
	}, err
}

func parseAzure(bucketURL string) (Location, error) {
	options, err := azure.ParseURL(bucketURL)
	return Location{
		Caps:     azure.Caps,
		Cloud:    "azure",
		Regional: true,
		open: func(ctx context.Context, logger *slog.Logger) (backends.Bucket, error) {
			options.Logger = logger
			return azure.Open(ctx, options)
		},
		endpoint: func(context.Context) (*url.URL, error) {
			return url.Parse(options.ServiceURL())
		},
	}, err
}
