package s3

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestParseURL(t *testing.T) {
	for zone, want := range map[string]Options{
		"s3://b": {Bucket: "b"},
		"s3://walbridge--use1-az4--x-s3/a/b/?region=us-east-1": {
			Bucket: "walbridge--use1-az4--x-s3", Prefix: "a/b", Region: "us-east-1",
		},
		"s3://b?endpoint=http%3A%2F%2F127.0.0.1%3A7070&profile=p&kms_key=k&role_arn=r&external_id=x&meta.broker=1": {
			Bucket: "b", Endpoint: "http://127.0.0.1:7070", Profile: "p", KMSKey: "k", RoleARN: "r", ExternalID: "x",
			Metadata: map[string]string{"broker": "1"},
		},
	} {
		got, err := ParseURL(zone)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}

func TestParseURLRefuses(t *testing.T) {
	for zone, want := range map[string]string{
		"s3:///prefix":                            "s3://bucket/prefix",
		"s3://key:secret@b":                       "s3://bucket/prefix",
		"file:///srv":                             "s3://bucket/prefix",
		"s3://b:80":                               "s3://bucket/prefix",
		"s3://b/a/../c":                           "prefix",
		"s3://b/a//c":                             "prefix",
		"s3://b/" + strings.Repeat("p", 512):      "prefix",
		"s3://b--use1-az4--x-s3?kms_key=k":        "kms_key: not supported for a directory bucket",
		"s3://b--use1-az4--x-s3?region=us-west-2": "region names us-west-2, but the bucket's name says use1-az4",
		"s3://b--use1-az4--xa-s3?endpoint=https://s3express-use1-az5.us-east-1.amazonaws.com": "endpoint names use1-az5",
		"s3://b-111122223333-us-east-1-an?kms_key=arn:aws:kms:eu-west-1:1:key/k":              "kms_key names eu-west-1",
		"s3://b.mrap":                    "Multi-Region Access Point",
		"s3://b?regoin=x":                "regoin: must be one of endpoint, external_id, kms_key",
		"s3://b?region=us-east-1a":       "must be a region, such as us-east-1",
		"s3://b?region=":                 "region",
		"s3://b?region=a&region=b":       "region",
		"s3://b?endpoint=127.0.0.1:7070": "http://host:port",
		"s3://b?external_id=x":           "role_arn",
		"s3://b?meta.=x":                 "unknown parameter",
		"s3://b?meta.Walbridge=x":        "must not be reserved",
		"s3://b?meta.a=b%0Ac":            "printable",
	} {
		_, err := ParseURL(zone)
		require.ErrorContains(t, err, want, zone)
		require.NotContains(t, err.Error(), "secret")
	}
}
