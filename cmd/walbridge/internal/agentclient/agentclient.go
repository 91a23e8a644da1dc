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
	// tag is described at walbridge.v1.AgentRequest.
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
	for id, r := range queryAll(ctx, client, brokers.NodeIDs(), &walbridgev1.AgentRequest{}) {
		if r.GetDenied() {
			return nil, ErrDenied
		}
		reports[id] = health.Report{
			Status: r.GetStatus(), Failure: r.GetError(), NeedsDaemon: r.GetNeedsDaemon(), Clients: r.GetClients(),
			Selector: r.GetSelector(),
		}
	}
	return reports, nil
}

// AccountPoll is the result of one query for the traffic accounts. A broker without an agent is in neither map.
type AccountPoll struct {
	// Accounts has the account of each broker that returned one, by id.
	Accounts map[int32]*walbridgev1.TrafficAccount
	// AccountingOff has the reason of each broker whose agent runs but cannot count traffic, by id.
	AccountingOff map[int32]string
}

// PollAccounts queries the brokers for their traffic accounts.
func PollAccounts(ctx context.Context, client *kgo.Client, brokers []int32) AccountPoll {
	poll := AccountPoll{Accounts: map[int32]*walbridgev1.TrafficAccount{}, AccountingOff: map[int32]string{}}
	for id, response := range queryAll(ctx, client, brokers, &walbridgev1.AgentRequest{Account: true}) {
		if response.GetAccount() != nil {
			poll.Accounts[id] = response.GetAccount()
		}
		if response.GetAccountingOffReason() != "" {
			poll.AccountingOff[id] = response.GetAccountingOffReason()
		}
	}
	return poll
}

// queryAll queries the brokers concurrently. A failure becomes the error of a response.
func queryAll(ctx context.Context, client *kgo.Client, brokers []int32, q *walbridgev1.AgentRequest) map[int32]*walbridgev1.AgentResponse {
	responses := map[int32]*walbridgev1.AgentResponse{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, id := range brokers {
		wg.Go(func() {
			r, err := query(ctx, client.Broker(int(id)), q)
			if err != nil {
				r = &walbridgev1.AgentResponse{Error: err.Error()}
			}
			mu.Lock()
			defer mu.Unlock()
			responses[id] = r
		})
	}
	wg.Wait()
	return responses
}

func query(ctx context.Context, broker *kgo.Broker, q *walbridgev1.AgentRequest) (*walbridgev1.AgentResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	field, _ := proto.Marshal(q) // It has no field that could be invalid.
	for ; ; time.Sleep(pollInterval) {
		request := kmsg.NewPtrDescribeClusterRequest()
		request.UnknownTags.Set(tag, field)
		response, err := request.RequestWith(ctx, broker)
		if err != nil {
			return nil, err
		}
		var r walbridgev1.AgentResponse
		err = errors.New("it does not run the agent, or the agent does not support its Kafka version")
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
