package human

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDollars(t *testing.T) {
	for amount, want := range map[float64]string{
		0: "$0", 1e-9: "$0", -0.004: "$0", 0.004: "<$0.01", 9.5: "$9.50", 1234.6: "$1,235", -12: "-$12",
	} {
		require.Equal(t, want, Dollars(amount))
	}
}

func TestBytes(t *testing.T) {
	for bytes, want := range map[float64]string{550e3: "550 KB", 999_900: "1.0 MB", 200e6: "200.0 MB", 3.5e9: "3.5 GB"} {
		require.Equal(t, want, Bytes(bytes))
	}
}

func TestListUpTo(t *testing.T) {
	require.Equal(t, "a, b, c", ListUpTo(2, strings.Fields("a b c")))
	require.Equal(t, "a, b and 2 more", ListUpTo(2, strings.Fields("a b c d")))
}

func TestShortError(t *testing.T) {
	require.Equal(t, "a: b: c", ShortError("a: b: c"))
	long := "s3: put s3://bucket/name: operation error S3: PutObject, https response error StatusCode: 403, api error Forbidden: Forbidden"
	require.Equal(t, "s3: Forbidden", ShortError(long))
	const sentence = "there are no credentials, so give the pod a service account"
	require.Equal(t, "claim: "+sentence, ShortError("claim: zone a: "+sentence+": "+long))
}
