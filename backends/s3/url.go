package s3

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/walbridge/walbridge/backends"
)

// maxPrefix leaves room for a name: a key has at most 1,024 bytes.
const maxPrefix = 1024 - backends.MaxName - 1

// parameters maps the parameters of a zone's URL to options.
var parameters = map[string]func(o *Options) *string{
	"region":      func(o *Options) *string { return &o.Region },
	"endpoint":    func(o *Options) *string { return &o.Endpoint },
	"profile":     func(o *Options) *string { return &o.Profile },
	"role_arn":    func(o *Options) *string { return &o.RoleARN },
	"external_id": func(o *Options) *string { return &o.ExternalID },
	"kms_key":     func(o *Options) *string { return &o.KMSKey },
}

// metadataParameter is the prefix of parameters that become metadata of every object: meta.cluster=c1.
const metadataParameter = "meta."

// ParseURL parses a zone's URL, s3://bucket/prefix?region=…. Prefix and parameters are optional. The parameters are
// region, endpoint, profile, role_arn, external_id, kms_key, and meta.<key> for metadata stored with every object.
func ParseURL(zone string) (Options, error) {
	u, err := url.Parse(zone)
	if err != nil {
		return Options{}, err
	}
	o := Options{Bucket: u.Host, Prefix: strings.Trim(u.Path, "/")}
	query, err := url.ParseQuery(u.RawQuery)
	switch {
	case err != nil:
		return Options{}, fmt.Errorf("zone %q: %w", zone, err)
	case u.Scheme != "s3" || u.Host == "" || u.User != nil || u.Port() != "":
		return Options{}, fmt.Errorf("zone %q: must be s3://bucket/prefix?region=…", u.Redacted())
	}
	for _, key := range slices.Sorted(maps.Keys(query)) {
		if err := o.set(key, query[key]); err != nil {
			return Options{}, fmt.Errorf("zone %q: %w", zone, err)
		}
	}
	if err := o.validate(); err != nil {
		return Options{}, fmt.Errorf("zone %q: %w", zone, err)
	}
	return o, nil
}

func (o *Options) set(key string, values []string) error {
	if len(values) != 1 || values[0] == "" {
		return fmt.Errorf("parameter %s: must be set once, with a value", key)
	}
	if name, ok := strings.CutPrefix(key, metadataParameter); ok && name != "" {
		if o.Metadata == nil {
			o.Metadata = make(map[string]string)
		}
		o.Metadata[name] = values[0]
		return nil
	}
	field, ok := parameters[key]
	if !ok {
		return fmt.Errorf("unknown parameter %s: must be one of %s, %s<key>", key,
			strings.Join(slices.Sorted(maps.Keys(parameters)), ", "), metadataParameter)
	}
	*field(o) = values[0]
	return nil
}

func (o *Options) validate() error {
	if o.Bucket == "" {
		return errors.New("no bucket")
	}
	if m := awsZoneName.FindStringSubmatch(o.Region); m != nil && o.Endpoint == "" {
		return fmt.Errorf("region %s is an Availability Zone: must be a region, such as %s", o.Region, m[1])
	}
	if err := o.checkName(o.Region); err != nil {
		return err
	}
	if err := backends.CheckDir(o.Prefix); err != nil {
		return fmt.Errorf("prefix: %w", err)
	}
	if len(o.Prefix) > maxPrefix {
		return fmt.Errorf("prefix: %d bytes, at most %d", len(o.Prefix), maxPrefix)
	}
	if o.ZoneID() != "" && o.KMSKey != "" {
		return errors.New("kms_key: not supported for a directory bucket; set the key when you create the bucket")
	}
	if o.ExternalID != "" && o.RoleARN == "" {
		return errors.New("external_id without role_arn")
	}
	for key, value := range o.Metadata {
		if !printable(key) || !printable(value) || strings.EqualFold(key, stampKey) {
			return fmt.Errorf("metadata %q: %q: must be printable ASCII, and the key must not be reserved",
				key, value)
		}
	}
	if o.Endpoint != "" {
		u, err := url.Parse(o.Endpoint)
		if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Host == "" {
			return fmt.Errorf("endpoint %q: must be http://host:port or https://host:port", o.Endpoint)
		}
	}
	return nil
}

// printable reports whether s can be the value of a header.
func printable(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r > '~' })
}

// ZoneID returns the id of the zone of an S3 Express bucket, such as use1-az4. It is empty for other buckets.
func (o Options) ZoneID() string {
	name, _ := backends.ParseS3Name(o.Bucket) // An invalid name has no zone.
	return name.ZoneID
}

// awsZoneName matches the name of an Availability Zone, and captures its region.
var awsZoneName = regexp.MustCompile(`^([a-z-]+-\d+)[a-z]$`)

// awsPlace matches a region or zone ID in an AWS host name or ARN.
var awsPlace = regexp.MustCompile(`[a-z]{2}(-gov)?-[a-z]+-\d+|[a-z]+\d+-([a-z]+\d+-)?az\d+`)

// checkName compares the facts in the bucket's name with the other options, and with a region from any source.
func (o Options) checkName(region string) error {
	name, err := backends.ParseS3Name(o.Bucket)
	if err != nil {
		return err
	}
	places := map[string][]string{"region": {region}}
	if strings.Contains(o.Endpoint, ".amazonaws.com") {
		// The ID of a VPC endpoint precedes the service's name.
		_, service, _ := strings.Cut(o.Endpoint, "s3")
		places["endpoint"] = awsPlace.FindAllString(service, -1)
	}
	if strings.HasPrefix(o.KMSKey, "arn:") {
		places["kms_key"] = awsPlace.FindAllString(o.KMSKey, 1)
	}
	for _, parameter := range slices.Sorted(maps.Keys(places)) {
		if i := slices.IndexFunc(places[parameter], name.Contradicts); i >= 0 {
			return fmt.Errorf("%s names %s, but the bucket's name says %s", parameter, places[parameter][i],
				cmp.Or(name.ZoneID, name.RegionCode))
		}
	}
	return nil
}
