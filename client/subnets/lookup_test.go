package subnets_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/client/subnets"
)

func TestLookup(t *testing.T) {
	const list = "10.0.0.0/16=a, 10.0.1.0/24=b,10.0.1.9/32=unknown,2001:db8::/64=c"
	for _, text := range []string{list, "walbridge.subnets=[" + list + "]\n"} {
		lookup, err := subnets.Parse(text)
		require.NoError(t, err)
		for address, want := range map[string]string{
			"10.0.0.1": "a", "10.0.1.1": "b", "::ffff:10.0.1.1": "b", "2001:db8:0:0:0:0:0:1%2": "c", "10.0.1.9": "", "10.1.0.0": "", "host": "",
		} {
			assert.Equal(t, want, lookup.ZoneOf(address), address)
		}
		assert.NoError(t, lookup.CheckZones([]string{"a", "z"}))
		assert.ErrorContains(t, lookup.CheckZones([]string{"use1-az1"}), "in a, b, c, but the brokers' racks are use1-az1")
	}
	assert.Empty(t, subnets.Lookup{}.ZoneOf("10.0.0.1"))
	assert.NoError(t, subnets.Lookup{}.CheckZones([]string{"a"}))
}

func TestParseRejectsBadInput(t *testing.T) {
	for text, want := range map[string]string{
		"walbridge.subnets=[]":      "empty",
		"10.0.0.0/8":                "is not SUBNET=ZONE",
		"10.0.0.0=a":                "is not a subnet",
		"10.0.0.0/8=":               "must consist of",
		"10.0.0.0/8=a,10.0.0.1/8=b": "10.0.0.0/8 is listed twice",
	} {
		_, err := subnets.Parse(text)
		assert.ErrorContains(t, err, want, text)
	}
}
