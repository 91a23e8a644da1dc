// Package agentclient queries the brokers' agents over Kafka's own protocol.
//
// A query is a DescribeCluster request with a walbridge.v1.AgentRequest in a tagged field. An agent adds its
// walbridge.v1.AgentResponse to the response under the same tag, and a broker without an agent ignores the field. The
// CLI therefore needs no additional port or credentials.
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

	"github.com/walbridge/walbridge/internal/feature"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/health"
)

const (
	// agentTag is the number of the tagged field, in both the request and the response.
	agentTag = 1176
	// brokerTimeout limits the query of one broker. It exceeds the time for which an agent waits for its daemon.
	brokerTimeout = 4 * time.Second
	// pollInterval is the time between two requests while an agent is still preparing its response.
	pollInterval = 50 * time.Millisecond
)

// ErrDenied means that the client's principal may not read the status.
var ErrDenied = errors.New("not authorized; grant Describe on the cluster")

var errNoAgent = errors.New("it does not run the agent, or the agent does not support its Kafka version")

// Reports returns the relay's status on each unfenced broker, by id. It fails only with [ErrDenied], or if it cannot
// list the brokers.
func Reports(ctx context.Context, client *kgo.Client) (map[int32]health.Report, error) {
	brokers, err := kadm.NewClient(client).ListBrokers(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the brokers: %w", err)
	}
	reports := map[int32]health.Report{}
	for id, response := range queryAll(ctx, client, brokers.NodeIDs(), &walbridgev1.AgentRequest{}) {
		if response.GetDenied() {
			return nil, ErrDenied
		}
		reports[id] = ReportOf(response.AgentResponse)
	}
	return reports, nil
}

// ReportOf converts an agent's response to a query of the status.
func ReportOf(response *walbridgev1.AgentResponse) health.Report {
	state := response.GetState()
	return health.Report{
		Status:           response.GetStatus(),
		Failure:          response.GetError(),
		NeedsDaemon:      state.GetUsesDaemon() && feature.Of(state).IsRunning(feature.Relay),
		Clients:          response.GetClients(),
		Selector:         response.GetSelector(),
		State:            state,
		Faults:           response.GetFaults(),
		Warnings:         response.GetWarnings(),
		BackupPartitions: response.GetBackupPartitions(),
		IneligibleTopics: response.GetIneligibleTopics(),
	}
}

// AccountPoll is the result of one query for the traffic accounts.
type AccountPoll struct {
	// Accounts has the account of each broker that returned one, by id.
	Accounts map[int32]*walbridgev1.TrafficLedger
	// AccountingOff has the reason of each broker whose agent runs but cannot count traffic, by id.
	AccountingOff map[int32]string
	// WithoutAccount lists the brokers that have no agent, and those in AccountingOff.
	WithoutAccount []int32
	// Errors has the error of each other broker, by id.
	Errors map[int32]string
}

// PollAccounts queries the brokers for their traffic accounts.
func PollAccounts(ctx context.Context, client *kgo.Client, brokers []int32) AccountPoll {
	poll := AccountPoll{Accounts: map[int32]*walbridgev1.TrafficLedger{}, AccountingOff: map[int32]string{}, Errors: map[int32]string{}}
	for id, response := range queryAll(ctx, client, brokers, &walbridgev1.AgentRequest{Ledger: true}) {
		if response.GetLedger() != nil {
			poll.Accounts[id] = response.GetLedger()
		}
		offReason := feature.Of(response.GetState()).Get(feature.Accounting).GetReason()
		if offReason != "" {
			poll.AccountingOff[id] = offReason
		}
		if offReason != "" || errors.Is(response.err, errNoAgent) {
			poll.WithoutAccount = append(poll.WithoutAccount, id)
		} else if response.GetLedger() == nil {
			poll.Errors[id] = response.GetError()
		}
	}
	return poll
}

// result is the outcome of a query. If err is set, the response has only its text, in the Error field.
type result struct {
	*walbridgev1.AgentResponse
	err error
}

// queryAll queries the brokers concurrently, and returns a result for each broker id.
func queryAll(
	ctx context.Context, client *kgo.Client, brokers []int32, request *walbridgev1.AgentRequest,
) map[int32]result {
	responses := map[int32]result{}
	var mu sync.Mutex
	var queries sync.WaitGroup
	for _, id := range brokers {
		queries.Go(func() {
			response, err := query(ctx, client.Broker(int(id)), request)
			if err != nil {
				response = &walbridgev1.AgentResponse{Error: err.Error()}
			}
			mu.Lock()
			defer mu.Unlock()
			responses[id] = result{AgentResponse: response, err: err}
		})
	}
	queries.Wait()
	return responses
}

// query repeats the request while the agent's response is pending, for at most brokerTimeout. An agent never blocks
// Kafka's request thread, so it returns a pending response until it has the result.
func query(ctx context.Context, broker *kgo.Broker, request *walbridgev1.AgentRequest) (*walbridgev1.AgentResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	encoded, _ := proto.Marshal(request) // The request has no field that could be invalid.
	for {
		response, err := send(ctx, broker, encoded)
		if err != nil {
			return nil, err
		}
		if !response.GetPending() {
			return response, nil
		}
		time.Sleep(pollInterval)
	}
}

// send sends one DescribeCluster request with an encoded AgentRequest, and returns the agent's part of the response.
func send(ctx context.Context, broker *kgo.Broker, agentRequest []byte) (*walbridgev1.AgentResponse, error) {
	request := kmsg.NewPtrDescribeClusterRequest()
	request.UnknownTags.Set(agentTag, agentRequest)
	response, err := request.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	fields := map[uint32][]byte{}
	response.UnknownTags.Each(func(tag uint32, value []byte) { fields[tag] = value })
	encoded, hasAgent := fields[agentTag]
	if !hasAgent {
		return nil, errNoAgent
	}
	var agentResponse walbridgev1.AgentResponse
	if err := proto.Unmarshal(encoded, &agentResponse); err != nil {
		return nil, err
	}
	return &agentResponse, nil
}
