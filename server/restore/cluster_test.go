package restore

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/server/catalog"
	"github.com/walbridge/walbridge/server/catalog/catalogtest"
)

func TestCheckDescribeAccess(t *testing.T) {
	c, err := kfake.NewCluster(kfake.NumBrokers(1))
	require.NoError(t, err)
	defer c.Close()
	c.ControlKey(int16(kmsg.Metadata), func(r kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		response := r.ResponseKind().(*kmsg.MetadataResponse)
		for _, requested := range r.(*kmsg.MetadataRequest).Topics {
			found := kmsg.NewMetadataResponseTopic()
			found.Topic, found.ErrorCode = requested.Topic, kerr.UnknownTopicOrPartition.Code
			if *requested.Topic == "hidden" {
				found.ErrorCode = kerr.TopicAuthorizationFailed.Code
			}
			response.Topics = append(response.Topics, found)
		}
		return response, nil, len(response.Topics) > 0
	})
	client, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...))
	require.NoError(t, err)
	defer client.Close()
	if err := CheckDescribeAccess(t.Context(), client, []string{"deleted"}); err != nil {
		t.Error(err)
	}
	if err := CheckDescribeAccess(t.Context(), client, []string{"deleted", "hidden"}); err == nil ||
		!strings.Contains(err.Error(), "topic hidden") {
		t.Errorf("%v", err)
	}
}

func TestRestoreRejectsOfflineReplicatedPartitions(t *testing.T) {
	b := Broker{Cluster: cluster, ID: 1}
	topicWith := func(partitions ...kadm.PartitionDetail) kadm.TopicDetails {
		all := kadm.PartitionDetails{}
		for i, p := range partitions {
			p.Topic, p.Partition = catalogtest.Topic, int32(i)
			all[int32(i)] = p
		}
		return kadm.TopicDetails{
			catalogtest.Topic: {Topic: catalogtest.Topic, ID: kadm.TopicID(catalogtest.TopicID), Partitions: all},
		}
	}
	lost := kadm.PartitionDetail{Leader: -1, Replicas: []int32{1}}
	others := kadm.PartitionDetail{Leader: -1, Replicas: []int32{2, 3}}
	replicated := kadm.PartitionDetail{Leader: 2, Replicas: []int32{1, 2}, ISR: []int32{2}}
	assigned, err := b.unreplicatedPartitions(topicWith(replicated, lost, others), nil)
	if err != nil || !slices.Equal(slices.Collect(maps.Keys(assigned)), []catalog.Partition{{Topic: catalogtest.Topic, ID: 1, TopicID: catalogtest.TopicID}}) {
		t.Errorf("%v, %v", assigned, err)
	}
	last := kadm.PartitionDetail{Leader: -1, Replicas: []int32{1, 2}, ISR: []int32{1}}
	if _, err := b.unreplicatedPartitions(topicWith(lost, last), nil); err == nil ||
		!strings.Contains(err.Error(), "election-type unclean") {
		t.Errorf("%v", err)
	}
	reassignments := kadm.ListPartitionReassignmentsResponses{
		catalogtest.Topic: {1: {AddingReplicas: []int32{2}, RemovingReplicas: []int32{1}}},
	}
	if _, err := b.unreplicatedPartitions(topicWith(lost, last), reassignments); err == nil ||
		!strings.Contains(err.Error(), "Cancel") ||
		strings.Contains(err.Error(), "unclean") {
		t.Errorf("got %v, want advice to cancel the reassignment", err)
	}
}
