package backends

import (
	"fmt"
	"regexp"
	"strings"
)

// S3Name holds the location that is encoded in the name of an S3 bucket or access point. It is in this package because the
// configuration validates it, and the server must not import package s3. See
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/directory-bucket-naming-rules.html and bucketnamingrules.html.
//
// AWS has two ways to identify a zone. A zone's name, such as us-east-1a, denotes different zones in different accounts. A
// zone's ID, such as use1-az4, is the same everywhere. A Local Zone is an extension of a region in another city.
type S3Name struct {
	// ZoneID is the AZ or Local Zone of a directory bucket or its access point, such as use1-az4 or usw2-lax1-az1.
	ZoneID string
	// RegionCode is as in [RegionCode]. It is also set for a bucket in an account regional namespace.
	RegionCode string
}

var (
	// zoneIDPattern matches a zone ID, such as use1-az4 or usw2-lax1-az1, and captures its region code.
	zoneIDPattern = regexp.MustCompile(`^([a-z]+\d+)-(?:[a-z]+\d+-)?az\d+$`)
	// regionCodePrefix matches the start of a zone ID of AWS. It excludes a rack that only resembles one, such as dc1-az1.
	regionCodePrefix = regexp.MustCompile(`^[a-z]{2}g?(?:c|[ns][ew]?|[ew])\d+-`)
	// directoryBucketPattern matches the name of a directory bucket or its access point, and captures its zone ID.
	directoryBucketPattern = regexp.MustCompile(`^.+--(.+)--xa?-s3$`)
	// accountBucketPattern matches the name of a bucket in an account regional namespace, and captures its region.
	accountBucketPattern = regexp.MustCompile(`-\d{12}-([a-z]+(?:-[a-z]+)+-\d+)-an$`)
	// regionPattern matches the name of a region or of one of its zones. Its groups capture the characters of the region
	// code: for us-gov-northeast-1a they are us, g, n, e and 1.
	regionPattern = regexp.MustCompile(
		`^([a-z]{2})-(?:(g)ov-)?(?:(c)entral|(?:(n)orth|(s)outh)?(?:(e)ast|(w)est)?)-(\d+)(?:[a-z]|-[a-z]+-\d+[a-z])?$`)
	// zoneNamePattern matches the name of a zone. It captures the city of a Local Zone, as in us-west-2-lax-1a.
	zoneNamePattern = regexp.MustCompile(`-\d+(?:-([a-z]+)-\d+)?[a-z]$`)
	// localZoneIDPattern matches the ID of a Local Zone, and captures its city.
	localZoneIDPattern = regexp.MustCompile(`-([a-z]+)\d+-az`)
)

// unsupportedSuffixes maps the suffixes of names that do not denote a bucket of plain objects to their descriptions.
var unsupportedSuffixes = map[string]string{
	"--ol-s3":      "an Object Lambda access point",
	"--op-s3":      "an S3 on Outposts access point",
	"-ext-s3alias": "an access point of a file system",
	".mrap":        "a Multi-Region Access Point",
	"--table-s3":   "a table bucket",
}

// ParseS3Name returns the location in a bucket's name, which is empty for most general purpose buckets. It fails for a
// malformed name of a directory bucket, and for a name that is not a bucket of plain objects.
func ParseS3Name(name string) (S3Name, error) {
	for suffix, kind := range unsupportedSuffixes {
		if strings.HasSuffix(name, suffix) {
			return S3Name{}, fmt.Errorf("%s is %s: must be a directory or general purpose bucket, or its access point",
				name, kind)
		}
	}
	if region := firstGroup(accountBucketPattern, name); region != "" {
		return S3Name{RegionCode: RegionCode(region)}, nil
	}
	isDirectoryBucket := strings.HasSuffix(name, "--x-s3") || strings.HasSuffix(name, "--xa-s3")
	if !isDirectoryBucket {
		return S3Name{}, nil
	}
	zoneID := firstGroup(directoryBucketPattern, name)
	if !zoneIDPattern.MatchString(zoneID) {
		return S3Name{}, fmt.Errorf("%s: must have a zone ID before its suffix, as in name--use1-az4--x-s3", name)
	}
	return S3Name{ZoneID: zoneID, RegionCode: RegionCode(zoneID)}, nil
}

// RegionCode returns the prefix of the zone IDs in an AWS region: use1 for us-east-1, us-east-1a and use1-az4. It is
// empty for any other string, including a region whose name has a new form.
func RegionCode(place string) string {
	if zoneIDPattern.MatchString(place) && regionCodePrefix.MatchString(place) {
		return firstGroup(zoneIDPattern, place)
	}
	if submatch := regionPattern.FindStringSubmatch(place); submatch != nil {
		return strings.Join(submatch[1:], "")
	}
	return ""
}

// Contradicts reports whether the bucket is known not to be in a place, which is a region, a zone's name or a zone ID. An AZ's
// name can reveal only a different region or city, because its letter depends on the account.
func (n S3Name) Contradicts(place string) bool {
	place = strings.ToLower(place)
	placeRegion := RegionCode(place)
	if placeRegion == "" {
		return false
	}
	if n.ZoneID != "" && zoneIDPattern.MatchString(place) {
		return place != n.ZoneID
	}
	if n.ZoneID != "" && zoneNamePattern.MatchString(place) {
		// The city of an ordinary AZ is empty.
		placeCity := firstGroup(zoneNamePattern, place)
		bucketCity := firstGroup(localZoneIDPattern, n.ZoneID)
		if placeCity != bucketCity {
			return true
		}
	}
	return n.RegionCode != "" && placeRegion != n.RegionCode
}

// firstGroup returns the text that the pattern's first group captures, or "" if the pattern does not match.
func firstGroup(pattern *regexp.Regexp, text string) string {
	submatch := pattern.FindStringSubmatch(text)
	if submatch == nil {
		return ""
	}
	return submatch[1]
}
