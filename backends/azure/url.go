package azure

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"

	"github.com/walbridge/walbridge/backends"
)

// maxPrefix leaves room for an object name within the blob name limit of 1,024 characters.
const maxPrefix = 1024 - backends.MaxName - 1

var (
	accountPattern   = regexp.MustCompile(`^[a-z0-9]{3,24}$`)
	containerPattern = regexp.MustCompile(`^[a-z0-9](-?[a-z0-9]){2,62}$`)
)

// ParseURL parses a zone's URL, azblob://account/container/prefix?endpoint=…. Prefix and endpoint are optional.
func ParseURL(zone string) (Options, error) {
	u, err := url.Parse(zone)
	if err != nil {
		return Options{}, err
	}
	query, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return Options{}, fmt.Errorf("zone %q: %w", u.Redacted(), err)
	}
	if u.Scheme != "azblob" || u.Host == "" || u.User != nil || u.Port() != "" || u.Fragment != "" {
		return Options{}, fmt.Errorf("zone %q: must be azblob://account/container/prefix", u.Redacted())
	}
	name, prefix, _ := strings.Cut(strings.Trim(u.Path, "/"), "/")
	o := Options{Account: u.Host, Container: name, Prefix: prefix}
	for key, values := range query {
		if key != "endpoint" || len(values) != 1 || values[0] == "" {
			return Options{}, fmt.Errorf("zone %q: parameter %s: only endpoint is supported, once, with a value", zone, key)
		}
		o.Endpoint = values[0]
	}
	if err := o.validate(); err != nil {
		return Options{}, fmt.Errorf("zone %q: %w", zone, err)
	}
	return o, nil
}

func (o Options) validate() error {
	switch {
	case !accountPattern.MatchString(o.Account):
		return fmt.Errorf("account %q: must be 3 to 24 lower-case letters and digits", o.Account)
	case !containerPattern.MatchString(o.Container) || len(o.Container) > 63:
		return fmt.Errorf("container %q: must be 3 to 63 lower-case letters, digits and single hyphens", o.Container)
	case len(o.Prefix) > maxPrefix:
		return fmt.Errorf("prefix: %d bytes, at most %d", len(o.Prefix), maxPrefix)
	}
	if err := backends.CheckDir(o.Prefix); err != nil {
		return fmt.Errorf("prefix: %w", err)
	}
	if o.Endpoint != "" && !isServiceURL(o.Endpoint) {
		return errors.New("endpoint: must be the URL of the account's blob service, https://host or http://host:port/account")
	}
	return nil
}

// isServiceURL reports whether endpoint is an HTTP or HTTPS URL with a host, and without a user or a query.
func isServiceURL(endpoint string) bool {
	u, err := url.Parse(endpoint)
	if err != nil {
		return false
	}
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	return isHTTP && u.Host != "" && u.User == nil && u.RawQuery == ""
}

// ServiceURL returns the URL of the account's blob service.
func (o Options) ServiceURL() string {
	return cmp.Or(o.Endpoint, "https://"+o.Account+".blob.core.windows.net")
}
