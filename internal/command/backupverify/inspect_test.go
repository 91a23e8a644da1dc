package backupverify

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
)

func TestParseLocationRedactsSecrets(t *testing.T) {
	for _, target := range []string{
		"s3://wal?external_id=hush&typo=1", "s3://wal?external_id=hush%2B1&typo=1", "s3://wal?external_id=hush%zz",
		"s3://key:hush/1@wal", "ftp://key:hush%2F1@wal", "wal?external_id=hush", "azblob://account/wal?sv=1&sig=hush%3D",
		"s3://wal?secret_key=hush", "s3://wal?X-Amz-Signature=hush", "AccountName=a;AccountKey=hush==", "id:hush@wal",
		"s3://id:12/hush@wal/p", "s3://id:/hush@wal?typo=1", "gs://wal#hush",
	} {
		_, err := ParseLocation(target)
		require.Error(t, err, target)
		require.NotContains(t, err.Error(), "hush")
		require.NotContains(t, backends.RedactURL(target), "hush")
	}
}

func TestSplitObject(t *testing.T) {
	const object = "cluster/1/0000000001/20261130T1538/01M8PHPJVGSECE4HMA670RM987"
	for target, want := range map[string][2]string{
		"file:///srv/a":                              {"file:///srv/a", ""},
		"file:///srv/a/b/c/d/e/f/g":                  {"file:///srv/a/b/c/d/e/f/g", ""},
		"file:///srv/a/" + object:                    {"file:///srv/a", object},
		"s3://bucket/prefix/" + object + "?region=x": {"s3://bucket/prefix?region=x", object},
	} {
		location, err := splitObject(target)
		require.NoError(t, err)
		require.Equal(t, want, [2]string{location.bucketURL, location.name})
	}
}
