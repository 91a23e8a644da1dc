package backends_test

import (
	"fmt"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/registry"
)

// An endpoint is a URL within a URL, so it may be percent-encoded, even twice.
func TestSecretsInAnEndpointAreRejectedAndMasked(t *testing.T) {
	const secret = "hunter2"
	for _, bucket := range []string{"s3://bucket", "azblob://account/container"} {
		for _, endpoint := range []string{
			"http://user:" + secret + "@host:9000",
			"https://host/?sv=2024&sig=" + secret + "%2B%3D&se=2030",
		} {
			for _, encoded := range []string{endpoint, url.QueryEscape(endpoint), url.QueryEscape(url.QueryEscape(endpoint))} {
				bucketURL := bucket + "?endpoint=" + encoded
				err := registry.Validate(bucketURL)
				require.Error(t, err, bucketURL)
				printed := fmt.Sprint(backends.RedactURL(bucketURL), backends.RedactError(err, bucketURL))
				require.NotContains(t, printed, secret, bucketURL)
			}
		}
	}
}

func TestRedactKeepsAURLWithoutSecrets(t *testing.T) {
	const bucketURL = "s3://bucket?endpoint=http%3A%2F%2Fhost%3A9000&role_arn=arn%3Aaws%3Aiam%3A%3A1%3Arole%2Fa%40b&kms_key=alias%2Fk"
	require.Equal(t, bucketURL, backends.RedactURL(bucketURL))
}

// Such a password ends the endpoint early, so that its rest passes for a path, a parameter or a fragment.
func TestAPasswordWithDelimitersIsRejectedAndMasked(t *testing.T) {
	for _, password := range []string{"x?Hunter", "Hunter#x", "x&Hunter", "x&Hunter=y", "1234/Hunter", "x@Hunter"} {
		for _, start := range []string{"s3://bucket?region=r&endpoint=", "s3://bucket?region=r?endpoint=", "azblob://account/container?endpoint="} {
			bucketURL := start + "http://user:" + password + "@host:9000"
			err := registry.Validate(bucketURL)
			require.ErrorIs(t, err, backends.ErrPasswordInURL, bucketURL)
			require.NotContains(t, fmt.Sprint(backends.RedactURL(bucketURL), backends.RedactError(err, bucketURL)), "Hunter", bucketURL)
		}
	}
}

func TestAnAtSignElsewhereIsNoPassword(t *testing.T) {
	for _, bucketURL := range []string{
		"s3://bucket?endpoint=http://host:9000&profile=me@corp&meta.Owner-1=me@corp",
		"s3://bucket?endpoint=http://[::1]:9000&role_arn=arn:aws:iam::1:role/a@b&external_id=a@b",
		"file:///mnt/c:/me@corp",
	} {
		require.NoError(t, registry.Validate(bucketURL))
	}
}
