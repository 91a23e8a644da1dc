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

// A custom authorizer can hide a topic that no ACL names.
func TestCheckSeesAllTopics(t *testing.T) {
	for name, test := range map[string]struct {
		aclError int16
		seesAll  bool
	}{
		"no authorizer":           {aclError: kerr.SecurityDisabled.Code, seesAll: true},
		"authorizer without ACLs": {},
		"unreadable ACLs":         {aclError: kerr.ClusterAuthorizationFailed.Code},
	} {
		t.Run(name, func(t *testing.T) {
			c, err := kfake.NewCluster(kfake.NumBrokers(1))
			require.NoError(t, err)
			defer c.Close()
			denyTopics(c, "^payments$")
			c.ControlKey(int16(kmsg.DescribeACLs), func(r kmsg.Request) (kmsg.Response, error, bool) {
				response := r.ResponseKind().(*kmsg.DescribeACLsResponse)
				response.ErrorCode = test.aclError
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
