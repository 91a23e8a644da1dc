package gcs

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"
)

// ParseURL parses a zone's URL:
//
//	gs://bucket/prefix?mode=zonal
//
// The prefix and the parameter are optional. mode sets [Options.Mode].
func ParseURL(zoneURL string) (Options, error) {
	o, err := parse(zoneURL)
	if err != nil {
		return Options{}, fmt.Errorf("zone %q: %w", zoneURL, err)
	}
	return o, nil
}

func parse(zoneURL string) (Options, error) {
	u, err := url.Parse(zoneURL)
	if err != nil {
		return Options{}, err
	}
	hasUnsupportedPart := u.User != nil || u.Fragment != "" || u.Port() != ""
	if u.Scheme != "gs" || u.Host == "" || hasUnsupportedPart {
		return Options{}, errors.New("a Cloud Storage zone is gs://bucket/prefix")
	}
	o := Options{Bucket: u.Host, Prefix: strings.Trim(u.Path, "/")}
	query, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return Options{}, err
	}
	for key, values := range query {
		value := values[len(values)-1]
		if key != "mode" {
			return Options{}, fmt.Errorf("parameter %s=%s: must be mode=zonal or mode=regional", key, value)
		}
		o.Mode = Mode(strings.ToLower(value))
	}
	_, err = o.withDefaults() // Only validate: the caller may still change the options.
	return o, err
}

// Endpoint returns the URL for which gRPC selects an HTTP proxy. Its scheme is https even for an emulator.
func Endpoint() *url.URL {
	host := cmp.Or(os.Getenv(emulatorVariable), "storage.googleapis.com")
	return &url.URL{Scheme: "https", Host: strings.TrimPrefix(host, "http://")}
}
