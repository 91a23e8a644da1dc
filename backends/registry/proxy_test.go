package registry

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestProxy(t *testing.T) {
	for key, value := range map[string]string{
		"HTTPS_PROXY": "http://user:secret@secure:3128", "HTTP_PROXY": "plain:3128",
		"NO_PROXY":        "s3.us-east-1.amazonaws.com,direct.blob.core.windows.net",
		"AWS_CONFIG_FILE": t.TempDir() + "/none", "AWS_PROFILE": "", "AWS_ENDPOINT_URL": "",
		"STORAGE_EMULATOR_HOST_GRPC": "",
	} {
		t.Setenv(key, value)
	}
	for bucketURL, want := range map[string]string{
		"s3://wal?region=us-east-1":                   "",
		"s3://wal--use1-az4--x-s3?region=us-east-1":   "secure:3128", // not below s3.us-east-1.amazonaws.com
		"s3://wal?endpoint=http://store.example:9000": "plain:3128",
		"s3://wal?endpoint=http://127.0.0.1:9000":     "",
		"gs://wal":             "secure:3128",
		"azblob://account/wal": "secure:3128",
		"azblob://direct/wal":  "",
		"file:///srv/wal":      "",
	} {
		l, err := Parse(bucketURL)
		require.NoError(t, err)
		require.Equal(t, want, l.Proxy(t.Context()), bucketURL)
	}
}
