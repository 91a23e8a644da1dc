package human

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCount(t *testing.T) {
	for n, want := range map[int]string{0: "0 partitions", 1: "1 partition", 2: "2 partitions"} {
		require.Equal(t, want, Count(n, "partition"))
	}
}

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
	require.Equal(t, "denied", ShortError("denied"))
	const cause = "file: append /srv/a/b: its directory does not exist: "
	require.Equal(t, "claim: its directory does not exist: ENOENT", ShortError("claim: zone a: "+cause+"zone b: "+cause+"ENOENT"))
	const fromSDK = "append: operation error S3: PutObject, https response error StatusCode: 403, RequestID: 1, HostID: , AccessDenied: Access Denied"
	require.Equal(t, "append: HTTP status 403, AccessDenied: Access Denied", ShortError(fromSDK))
	const denied = "api error from the store, RequestID: 1, HostID: x, Forbidden"
	require.Equal(t, "denied: api error from the store, Forbidden", ShortError("denied (zone a: "+denied+"; zone b: "+denied+")"))
}
