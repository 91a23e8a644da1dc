package frame

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
)

const sampleName = "5L6g3nShT-eMCtK--X86sw/1/0000000007/20261130T1407/01M8PCG6H3E9J2M6N0PR4TVWXY"

// requireName checks that name parses to the cluster and the id.
func requireName(t *testing.T, name, cluster string, id ObjectID) {
	t.Helper()
	gotCluster, gotID, err := ParseName(name)
	require.NoError(t, err)
	require.Equal(t, cluster, gotCluster)
	require.Equal(t, id, gotID)
}

func TestName(t *testing.T) {
	require.Equal(t, sampleName, sampleObject.Name(sampleIdentity.ClusterID))
	requireName(t, sampleName, sampleIdentity.ClusterID, sampleObject)
}

func TestNamesAtTheLimits(t *testing.T) {
	last := ObjectID{Broker: math.MaxInt32, Incarnation: math.MaxUint32}
	require.NoError(t, last.ULID.SetTime(maxTime-1))
	for _, id := range []ObjectID{{}, last} {
		cluster := strings.Repeat("c", maxCluster)
		require.NoError(t, backends.CheckName(id.Name(cluster)))
		requireName(t, id.Name(cluster), cluster, id)
	}
}

func TestDirsArePrefixesOfName(t *testing.T) {
	cluster, minute := sampleIdentity.ClusterID, ulid.Time(sampleObject.ULID.Time())
	elsewhere := minute.In(time.FixedZone("", 5*3600+1800))
	for _, dir := range []string{
		Dir(cluster, 1),
		IncarnationDir(cluster, 1, 7),
		WindowDir(cluster, 1, 7, minute),
		WindowDir(cluster, 1, 7, elsewhere),
	} {
		require.True(t, strings.HasPrefix(sampleName, dir+"/"), dir)
	}
}

func TestParseNameIsStrict(t *testing.T) {
	for _, name := range []string{
		"",
		"c/1/0000000007/20261130T1407",
		"/c" + sampleName,
		sampleName + "/",
		"/1/0000000007/20261130T1407/01M8PCG6H3E9J2M6N0PR4TVWXY",
		"c c/1/0000000007/20261130T1407/01M8PCG6H3E9J2M6N0PR4TVWXY",
		".c/1/0000000007/20261130T1407/01M8PCG6H3E9J2M6N0PR4TVWXY",
		strings.Repeat("c", maxCluster+1) + "/1/0000000007/20261130T1407/01M8PCG6H3E9J2M6N0PR4TVWXY",
		"c/-1/0000000007/20261130T1407/01M8PCG6H3E9J2M6N0PR4TVWXY",
		"c/+1/0000000007/20261130T1407/01M8PCG6H3E9J2M6N0PR4TVWXY",
		"c/01/0000000007/20261130T1407/01M8PCG6H3E9J2M6N0PR4TVWXY",
		"c/2147483648/0000000007/20261130T1407/01M8PCG6H3E9J2M6N0PR4TVWXY",
		"c/1/7/20261130T1407/01M8PCG6H3E9J2M6N0PR4TVWXY",
		"c/1/4294967296/20261130T1407/01M8PCG6H3E9J2M6N0PR4TVWXY",
		"c/1/0000000007/20261130T1408/01M8PCG6H3E9J2M6N0PR4TVWXY", // not the ULID's minute
		"c/1/0000000007/20261130T1407/01m8pcg6h3e9j2m6n0pr4tvwxy",
		"c/1/0000000007/20261130T1407/01M8PCG6H3E9J2M6N0PR4TVWX",
		"c/1/0000000007/20261130T1407/01M8PCG6H3E9J2M6N0PR4TVWXU", // no letter U in a ULID
		"c/1/0000000007/108890802T0531/7ZZZZZZZZZZZZZZZZZZZZZZZZZ",
	} {
		_, _, err := ParseName(name)
		require.Error(t, err, name)
	}
}

func TestCheckCluster(t *testing.T) {
	for _, cluster := range []string{"", "a/b", "..", "a b", strings.Repeat("c", maxCluster+1)} {
		requireInvalid(t, CheckCluster(cluster), "cluster id")
	}
}
