package backends

import (
	"fmt"
	"regexp"
	"strings"
)

// S3Name holds the facts in the name of an S3 bucket or access point. See
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/directory-bucket-naming-rules.html and bucketnamingrules.html.
type S3Name struct {
	// ZoneID is the AZ or Local Zone of a directory bucket or its access point, such as use1-az4 or usw2-lax1-az1.
	ZoneID string
	// RegionCode is as in [RegionCode]. It is also set for a bucket in an account regional namespace.
	RegionCode string
}

var (
	zoneID = regexp.MustCompile(`^([a-z]+\d+)-(?:[a-z]+\d+-)?az\d+$`)
	// knownZoneID excludes racks such as dc1-az1.
	knownZoneID    = regexp.MustCompile(`^[a-z]{2}g?(?:c|[ns][ew]?|[ew])\d+-`)
	directoryName  = regexp.MustCompile(`^.+--(.+)--xa?-s3$`)
	accountName    = regexp.MustCompile(`-\d{12}-([a-z]+(?:-[a-z]+)+-\d+)-an$`)
	regionOrAZName = regexp.MustCompile(
		`^([a-z]{2})-(gov-)?(?:(c)entral|(?:(n)orth|(s)outh)?(?:(e)ast|(w)est)?)-(\d+)(?:[a-z]|-[a-z]+-\d+[a-z])?$`)
	// zoneName matches the name of an AZ or a Local Zone, and localZoneID the ID of the latter. Both capture its city.
	zoneName    = regexp.MustCompile(`-\d+(?:-([a-z]+)-\d+)?[a-z]$`)
	localZoneID = regexp.MustCompile(`-([a-z]+)\d+-az`)

	unsupportedSuffixes = map[string]string{
		"--ol-s3": "an Object Lambda access point", "--op-s3": "an S3 on Outposts access point",
		"-ext-s3alias": "an access point of a file system", ".mrap": "a Multi-Region Access Point",
		"--table-s3": "a table bucket",
	}
)

// ParseS3Name fails for a malformed name of a directory bucket, and for a name that is not a bucket of plain objects.
func ParseS3Name(name string) (S3Name, error) {
	for suffix, kind := range unsupportedSuffixes {
		if strings.HasSuffix(name, suffix) {
			return S3Name{}, fmt.Errorf("%s is %s: must be a directory or general purpose bucket, or its access point",
				name, kind)
		}
	}
	if m := accountName.FindStringSubmatch(name); m != nil {
		return S3Name{RegionCode: RegionCode(m[1])}, nil
	}
	if !strings.HasSuffix(name, "--x-s3") && !strings.HasSuffix(name, "--xa-s3") {
		return S3Name{}, nil
	}
	if m := directoryName.FindStringSubmatch(name); m != nil && zoneID.MatchString(m[1]) {
		return S3Name{ZoneID: m[1], RegionCode: RegionCode(m[1])}, nil
	}
	return S3Name{}, fmt.Errorf("%s: must have a zone ID before its suffix, as in name--use1-az4--x-s3", name)
}

// RegionCode returns the prefix of the zone IDs in an AWS region: use1 for us-east-1, us-east-1a and use1-az4. It is
// empty for any other string, including a region whose name has a new form.
func RegionCode(s string) string {
	if m := zoneID.FindStringSubmatch(s); m != nil && knownZoneID.MatchString(s) {
		return m[1]
	}
	if m := regionOrAZName.FindStringSubmatch(s); m != nil {
		return m[1] + strings.TrimSuffix(m[2], "ov-") + strings.Join(m[3:], "")
	}
	return ""
}

// Contradicts reports whether the name and a region, AZ name or zone ID are known to denote different places.
func (n S3Name) Contradicts(place string) bool {
	place = strings.ToLower(place)
	switch code := RegionCode(place); {
	case code == "":
		return false
	case n.ZoneID != "" && zoneID.MatchString(place):
		return place != n.ZoneID
	case n.ZoneID != "" && zoneName.MatchString(place) && city(zoneName, place) != city(localZoneID, n.ZoneID):
		return true
	default:
		return n.RegionCode != "" && code != n.RegionCode
	}
}

// city returns the code of a Local Zone's city, such as lax, or "" for an AZ.
func city(form *regexp.Regexp, zone string) string {
	if m := form.FindStringSubmatch(zone); m != nil {
		return m[1]
	}
	return ""
}
