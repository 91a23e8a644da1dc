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
