// Package agentclient queries the brokers' agents over Kafka's own protocol, in a tagged field of DescribeCluster.
package agentclient

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/proto"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/health"
)

const (
	// tag is described at walbridge.v1.AgentResponse.
	tag = 1176
	// brokerTimeout exceeds the agent's timeout for its daemon.
	brokerTimeout = 3 * time.Second
	pollInterval  = 50 * time.Millisecond
)

// ErrDenied means that the client's principal may not read the status.
var ErrDenied = errors.New("not authorized; grant Describe on the cluster")

// Reports returns the relay's status on each unfenced broker, by id. It fails only with [ErrDenied], or if it cannot
// list the brokers.
func Reports(ctx context.Context, client *kgo.Client) (map[int32]health.Report, error) {
	brokers, err := kadm.NewClient(client).ListBrokers(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the brokers: %w", err)
	}
	reports := map[int32]health.Report{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, b := range brokers {
		wg.Go(func() {
			r, queryErr := query(ctx, client.Broker(int(b.NodeID)))
			report := health.Report{
				Status: r.GetStatus(), Failure: r.GetError(), NeedsDaemon: r.GetNeedsDaemon(), Clients: r.GetClients(),
			}
			mu.Lock()
			defer mu.Unlock()
			if queryErr != nil {
				report.Failure = queryErr.Error()
			} else if r.GetDenied() {
				err = ErrDenied
			}
			reports[b.NodeID] = report
		})
	}
	wg.Wait()
	return reports, err
}

func query(ctx context.Context, broker *kgo.Broker) (*walbridgev1.AgentResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	for ; ; time.Sleep(pollInterval) {
		request := kmsg.NewPtrDescribeClusterRequest()
		request.UnknownTags.Set(tag, nil)
		response, err := request.RequestWith(ctx, broker)
		if err != nil {
			return nil, err
		}
		var r walbridgev1.AgentResponse
		err = errors.New("it does not run the agent, or its relay is not supported")
		response.UnknownTags.Each(func(key uint32, value []byte) {
			if key == tag {
				err = proto.Unmarshal(value, &r)
			}
		})
		if err != nil || !r.GetPending() {
			return &r, err
		}
	}
}
