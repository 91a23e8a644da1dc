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
	query, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return Options{}, fmt.Errorf("zone %q: %w", zone, err)
	}
	if u.Scheme != "s3" || u.Host == "" || u.User != nil || u.Port() != "" {
		return Options{}, fmt.Errorf("zone %q: must be s3://bucket/prefix?region=…", u.Redacted())
	}

	o := Options{Bucket: u.Host, Prefix: strings.Trim(u.Path, "/")}
	for _, key := range slices.Sorted(maps.Keys(query)) {
		if err := o.setParameter(key, query[key]); err != nil {
			return Options{}, fmt.Errorf("zone %q: %w", zone, err)
		}
	}
	if err := o.validate(); err != nil {
		return Options{}, fmt.Errorf("zone %q: %w", zone, err)
	}
	return o, nil
}

// setParameter applies one parameter of a zone's URL.
func (o *Options) setParameter(key string, values []string) error {
	if len(values) != 1 || values[0] == "" {
		return fmt.Errorf("parameter %s: must be set once, with a value", key)
	}
	name, isMetadata := strings.CutPrefix(key, metadataParameter)
	if isMetadata && name != "" {
		if o.Metadata == nil {
			o.Metadata = make(map[string]string)
		}
		o.Metadata[name] = values[0]
		return nil
	}
	field, ok := parameters[key]
	if !ok {
		known := strings.Join(slices.Sorted(maps.Keys(parameters)), ", ")
		return fmt.Errorf("unknown parameter %s: must be one of %s, %s<key>", key, known, metadataParameter)
	}
	*field(o) = values[0]
	return nil
}

// validate returns an error for options that are malformed or contradict each other. It makes no requests.
func (o *Options) validate() error {
	if o.Bucket == "" {
		return errors.New("no bucket")
	}
	zoneMatch := awsZoneName.FindStringSubmatch(o.Region)
	if zoneMatch != nil && o.Endpoint == "" {
		return fmt.Errorf("region %s is an Availability Zone: must be a region, such as %s", o.Region, zoneMatch[1])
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
	if o.isDirectoryBucket() && o.KMSKey != "" {
		return errors.New("kms_key: not supported for a directory bucket; set the key when you create the bucket")
	}
	if o.ExternalID != "" && o.RoleARN == "" {
		return errors.New("external_id without role_arn")
	}
	for key, value := range o.Metadata {
		if !isPrintable(key) || !isPrintable(value) || strings.EqualFold(key, stampKey) {
			return fmt.Errorf("metadata %q: %q: must be printable ASCII, and the key must not be reserved",
				key, value)
		}
	}
	if o.Endpoint != "" {
		u, err := url.Parse(o.Endpoint)
		if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Host == "" || u.User != nil || u.RawQuery != "" {
			// The message omits the value, which can have a secret.
			return errors.New("endpoint: must be http://host:port or https://host:port, without a user or a query")
		}
	}
	return nil
}

// isPrintable reports whether s is a non-empty string of printable ASCII characters without spaces, which suits a header.
func isPrintable(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r > '~' })
}

// ZoneID returns the id of the zone of an S3 Express bucket, such as use1-az4. It is empty for other buckets.
func (o Options) ZoneID() string {
	name, _ := backends.ParseS3Name(o.Bucket) // An invalid name has no zone.
	return name.ZoneID
}

// HasCustomEndpoint reports whether Endpoint names a server outside AWS.
func (o Options) HasCustomEndpoint() bool {
	return o.Endpoint != "" && !strings.Contains(o.Endpoint, ".amazonaws.com")
}

func (o Options) isDirectoryBucket() bool { return o.ZoneID() != "" }

// awsZoneName matches the name of an Availability Zone, and captures its region.
var awsZoneName = regexp.MustCompile(`^([a-z-]+-\d+)[a-z]$`)

// awsPlace matches a region or zone ID in an AWS host name or ARN.
var awsPlace = regexp.MustCompile(`[a-z]{2}(-gov)?-[a-z]+-\d+|[a-z]+\d+-([a-z]+\d+-)?az\d+`)

// checkName returns an error if the bucket's name contains a zone or a region, and another setting names a different
// place. The region is a parameter because it can also come from the environment.
func (o Options) checkName(region string) error {
	name, err := backends.ParseS3Name(o.Bucket)
	if err != nil {
		return err
	}
	// places maps each parameter to the regions and zones that it names.
	places := map[string][]string{"region": {region}}
	if strings.Contains(o.Endpoint, ".amazonaws.com") {
		// Skip the text before the service's name, where the ID of a VPC endpoint could resemble a zone ID.
		_, service, _ := strings.Cut(o.Endpoint, "s3")
		places["endpoint"] = awsPlace.FindAllString(service, -1)
	}
	if strings.HasPrefix(o.KMSKey, "arn:") {
		places["kms_key"] = awsPlace.FindAllString(o.KMSKey, 1)
	}
	for _, parameter := range slices.Sorted(maps.Keys(places)) {
		for _, place := range places[parameter] {
			if name.Contradicts(place) {
				bucketPlace := cmp.Or(name.ZoneID, name.RegionCode)
				return fmt.Errorf("%s names %s, but the bucket's name says %s", parameter, place, bucketPlace)
			}
		}
	}
	return nil
}
