package main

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
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/relay/price"
)

// kind is a kind of store that zones can be in.
type kind struct {
	// parse checks a zone's URL. It contacts nothing.
	parse func(zoneURL string) (closedZone, error)
	// examine checks a zone for walbridge doctor, and reports whether it works.
	examine func(*examination, context.Context, config.Zone) bool
}

// kinds returns the kinds of stores by the scheme of their URLs. This is all that the binary has to know of a store.
func kinds() map[string]kind {
	return map[string]kind{
		"file":   {fileZone, (*examination).fileZone},
		"s3":     {s3Zone, (*examination).s3Zone},
		"gs":     {gcsZone, (*examination).gcsZone},
		"azblob": {azureZone, (*examination).azureZone},
	}
}

// closedZone is a zone whose store is not open yet.
type closedZone struct {
	// caps is what is known about the store already.
	caps backends.Caps
	// cloud has the list prices, if the URL says enough.
	cloud price.Cloud
	open  func(context.Context, *slog.Logger) (backends.Bucket, error)
}

// maxAppend is for every store.
const maxAppend = 1 << 30

func fileZone(zoneURL string) (closedZone, error) {
	u, err := url.Parse(zoneURL)
	if err != nil || u.Host != "" || !strings.HasPrefix(u.Path, "/") {
		return closedZone{}, fmt.Errorf("zone %q: a file zone is file:///absolute/path", zoneURL)
	}
	return closedZone{
		caps: backends.Caps{Appends: math.MaxInt, MaxAppend: maxAppend},
		open: func(ctx context.Context, _ *slog.Logger) (backends.Bucket, error) { return file.Open(ctx, u.Path) },
	}, nil
}

func s3Zone(zoneURL string) (closedZone, error) {
	o, err := s3.ParseURL(zoneURL)
	cloud, _ := price.Known().Detect([]string{o.ZoneID()})
	return closedZone{
		caps:  backends.Caps{Appends: 1, MaxAppend: maxAppend},
		cloud: cloud,
		open: func(ctx context.Context, logger *slog.Logger) (backends.Bucket, error) {
			o := o
			o.Logger = logger
			return s3.Open(ctx, o)
		},
	}, err
}

func gcsZone(zoneURL string) (closedZone, error) {
	o, err := gcs.ParseURL(zoneURL)
	// Whether a bucket supports appends is known when it is open, unless the URL says so. Until then, assume that it does not.
	caps := backends.Caps{Appends: 1, MaxAppend: maxAppend, Guessed: o.Mode == ""}
	if o.Mode == gcs.Zonal {
		caps.Appends = math.MaxInt
	}
	return closedZone{
		caps: caps,
		open: func(ctx context.Context, logger *slog.Logger) (backends.Bucket, error) {
			o := o
			o.Logger = logger
			return gcs.Open(ctx, o)
		},
	}, err
}

func azureZone(zoneURL string) (closedZone, error) {
	o, err := azure.ParseURL(zoneURL)
	if err != nil {
		return closedZone{}, err
	}
	cloud, err := price.Known().Cloud("azure")
	return closedZone{
		caps:  azure.Caps,
		cloud: cloud,
		open: func(ctx context.Context, logger *slog.Logger) (backends.Bucket, error) {
			o := o
			o.Logger = logger
			return azure.Open(ctx, o)
		},
	}, err
}

func kindOf(zoneURL string) (kind, error) {
	u, err := url.Parse(zoneURL)
	if err != nil {
		return kind{}, err
	}
	k, ok := kinds()[u.Scheme]
	if !ok {
		return kind{}, fmt.Errorf("zone %q: unknown scheme %q: must be %s", zoneURL, u.Scheme,
			strings.Join(slices.Sorted(maps.Keys(kinds())), ", "))
	}
	return k, nil
}

func parseZone(zoneURL string) (closedZone, error) {
	k, err := kindOf(zoneURL)
	if err != nil {
		return closedZone{}, err
	}
	return k.parse(zoneURL)
}

// checkZone reports what is wrong with a zone's URL.
func checkZone(zoneURL string) error {
	_, err := parseZone(zoneURL)
	return err
}

// openZone opens the store of a zone's URL.
func openZone(ctx context.Context, zoneURL string, logger *slog.Logger) (backends.Bucket, error) {
	z, err := parseZone(zoneURL)
	if err != nil {
		return nil, exitError{exitUsage, err}
	}
	return z.open(ctx, logger)
}
