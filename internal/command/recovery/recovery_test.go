package recovery

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/restore"
)

func TestOpenTransactionFailsRestoreButNotExport(t *testing.T) {
	r := &Report{Partitions: []restore.Result{{OpenTransactions: []int64{17}}}}
	r.setResult(nil)
	require.True(t, r.OK)
	r.setRestoreResult(nil)
	require.False(t, r.OK)
}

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
	require.NoError(t, checkDescribeAccess(t.Context(), client, []string{"deleted"}))
	require.ErrorContains(t, checkDescribeAccess(t.Context(), client, []string{"deleted", "hidden"}), "topic hidden")
}

func partition(topic string, leader int32, replicas ...int32) partitionState {
	return partitionState{PartitionDetail: kadm.PartitionDetail{Topic: topic, Leader: leader, Replicas: replicas}}
}

func (p partitionState) reassigning(add int32) partitionState {
	p.adding = []int32{add}
	return p
}

func TestRestoreRejectsOfflineReplicatedPartitions(t *testing.T) {
	check := func(partitions ...partitionState) (map[catalog.Partition]bool, error) {
		return (&clusterState{partitions: partitions}).unreplicatedPartitions(1)
	}
	assigned, err := check(partition("replicated", 2, 1, 2), partition("lost", -1, 1), partition("other", -1, 2, 3))
	require.NoError(t, err)
	require.Equal(t, map[catalog.Partition]bool{{Topic: "lost"}: true}, assigned)

	_, err = check(partition("offline", -1, 1, 2))
	require.ErrorContains(t, err, "election-type unclean")
	_, err = check(partition("offline", -1, 1, 2).reassigning(2))
	require.ErrorContains(t, err, "Cancel")
	require.NotContains(t, err.Error(), "unclean")
}
