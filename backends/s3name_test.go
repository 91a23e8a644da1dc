package backends_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
)

func TestParseS3Name(t *testing.T) {
	for name, want := range map[string]backends.S3Name{
		"wal": {}, "use1-az4--x-s3-no": {}, "ap-hrzrlukc5m36ft7okagglf3gmwluquse1b-s3alias": {},
		"a--b--use1-az4--x-s3":          {ZoneID: "use1-az4", RegionCode: "use1"},
		"wal--usw2-lax1-az1--x-s3":      {ZoneID: "usw2-lax1-az1", RegionCode: "usw2"},
		"point--apne1-az4--xa-s3":       {ZoneID: "apne1-az4", RegionCode: "apne1"},
		"wal-111122223333-us-west-2-an": {RegionCode: "usw2"},
	} {
		got, err := backends.ParseS3Name(name)
		require.NoError(t, err)
		require.Equal(t, want, got, name)
	}
	for _, name := range []string{
		"a--x-s3", "--use1-az4--x-s3", "a--us-east-1a--x-s3", "a--ol-s3", "a--op-s3", "a-ext-s3alias", "a.mrap", "a--table-s3",
	} {
		_, err := backends.ParseS3Name(name)
		require.ErrorContains(t, err, "must", name)
	}
}

func TestRegionCode(t *testing.T) {
	for place, want := range map[string]string{
		"us-east-1": "use1", "us-east-1a": "use1", "use1-az4": "use1", "us-west-2-lax-1a": "usw2", "eu-central-2": "euc2",
		"ap-southeast-2": "apse2", "ap-south-1": "aps1", "eu-north-1": "eun1", "us-gov-west-1": "usgw1",
		"cn-northwest-1": "cnnw1", "eusc-de-east-1": "", "us-central1-a": "", "zone-a": "", "dc1-az1": "", "auto": "",
	} {
		require.Equal(t, want, backends.RegionCode(place), place)
	}
}
