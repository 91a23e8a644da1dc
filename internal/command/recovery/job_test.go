package recovery

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// denyTopics rejects the metadata requests for the topics that match a pattern.
func denyTopics(c *kfake.Cluster, pattern string) {
	c.ControlKey(int16(kmsg.Metadata), func(r kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		response := r.ResponseKind().(*kmsg.MetadataResponse)
		for _, requested := range r.(*kmsg.MetadataRequest).Topics {
			found := kmsg.NewMetadataResponseTopic()
			found.Topic, found.ErrorCode = requested.Topic, kerr.UnknownTopicOrPartition.Code
			if regexp.MustCompile(pattern).MatchString(*requested.Topic) {
				found.ErrorCode = kerr.TopicAuthorizationFailed.Code
			}
			response.Topics = append(response.Topics, found)
		}
		return response, nil, len(response.Topics) > 0
	})
}

func TestCheckDescribeAccess(t *testing.T) {
	c, err := kfake.NewCluster(kfake.NumBrokers(1))
	require.NoError(t, err)
	defer c.Close()
	denyTopics(c, "hidden")
	client, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...))
	require.NoError(t, err)
	defer client.Close()
	require.NoError(t, NewCluster(client).checkDescribeAccess(t.Context(), []string{"deleted"}))
	require.ErrorContains(t, NewCluster(client).checkDescribeAccess(t.Context(), []string{"deleted", "hidden"}), "topic hidden")
}

func TestCheckSeesAllTopics(t *testing.T) {
	literal, prefixed := kmsg.ACLResourcePatternTypeLiteral, kmsg.ACLResourcePatternTypePrefixed
	acls := []kmsg.DescribeACLsResponseResource{
		{ResourceName: "payments", ResourcePatternType: literal}, {ResourceName: "team-", ResourcePatternType: prefixed},
	}
	for name, test := range map[string]struct {
		aclError int16
		// denied matches the topics that the client may not describe.
		denied  string
		seesAll bool
	}{
		"no authorizer":     {aclError: kerr.SecurityDisabled.Code, denied: ".", seesAll: true},
		"everything":        {denied: "^$", seesAll: true},
		"unreadable ACLs":   {aclError: kerr.ClusterAuthorizationFailed.Code, denied: "^$"},
		"denied name":       {denied: "^payments$"},
		"denied prefix":     {denied: "^team-."},
		"only named topics": {denied: "^[^pt]"},
	} {
		t.Run(name, func(t *testing.T) {
			c, err := kfake.NewCluster(kfake.NumBrokers(1))
			require.NoError(t, err)
			defer c.Close()
			denyTopics(c, test.denied)
			c.ControlKey(int16(kmsg.DescribeACLs), func(r kmsg.Request) (kmsg.Response, error, bool) {
				response := r.ResponseKind().(*kmsg.DescribeACLsResponse)
				response.ErrorCode, response.Resources = test.aclError, acls
				return response, nil, true
			})
			client, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...))
			require.NoError(t, err)
			defer client.Close()
			err = NewCluster(client).checkSeesAllTopics(t.Context())
			require.Equal(t, test.seesAll, err == nil, err)
		})
	}
}
