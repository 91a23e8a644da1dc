package replay

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/internal/sleep"
	"github.com/walbridge/walbridge/server/backup/catalog"
)

const (
	// progressTimeout is how long a replay waits for a cluster that makes no progress. It is the default of the Java producer's
	// delivery.timeout.ms.
	progressTimeout = 2 * time.Minute
	// adminConcurrency limits the topics or groups whose requests are in flight.
	adminConcurrency = 16
	// pollInterval is the time between two queries for a change that is spreading among the brokers.
	pollInterval = 20 * time.Millisecond
)

// Connect returns a new client of the target cluster, with additional options. The caller closes it.
type Connect func(...kgo.Opt) (*kgo.Client, error)

// Cluster is the Kafka cluster that receives a replay. Open its targets, and assign their logs. Then call Resume, Prepare, CommitGroups,
// Produce and Finish in that order. CreateShared and ReadReceipts may precede the scan, and StoreReceipts may come last.
// Each step skips the targets that have failed, and returns only an error that concerns all of them.
type Cluster struct {
	// ID is known once Open has succeeded.
	ID string

	connect Connect
	client  *kgo.Client
	admin   *kadm.Client
	brokers int
	// isDryRun makes the checks that need no change.
	isDryRun bool
	// mu guards onWait and waits, and is held while onWait runs. A timer calls that, and can fire while the replay ends.
	mu     sync.Mutex
	onWait func(reason string)
	// waits is the set of reasons that onWait has got.
	waits map[string]bool
	// defaults is the result of readDefaults.
	defaults map[string]string
}

// NewCluster returns a cluster, which the caller must close. A dry run changes nothing. onWait gets the reason for a long wait,
// once for each reason. Its calls never overlap, and end before Close returns.
func NewCluster(connect Connect, isDryRun bool, onWait func(reason string)) (*Cluster, error) {
	client, err := connect()
	if err != nil {
		return nil, err
	}
	return &Cluster{
		connect: connect, client: client, admin: kadm.NewClient(client), isDryRun: isDryRun, onWait: onWait, waits: map[string]bool{},
	}, nil
}

// announce passes the reason for a wait to onWait, unless it has done so before. It is safe for concurrent use.
func (c *Cluster) announce(reason string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.waits[reason] {
		c.waits[reason] = true
		c.onWait(reason)
	}
}

// Close closes the connections to the cluster.
func (c *Cluster) Close() {
	c.client.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.onWait = func(string) {}
}

// Open looks up topics, which need not exist. It returns a target for each name. One that cannot be described has failed.
func (c *Cluster) Open(ctx context.Context, names ...string) (map[string]*Target, error) {
	ctx, cancel := context.WithTimeout(ctx, progressTimeout)
	defer cancel()
	response, err := metadataRequest(names).RequestWith(ctx, c.client)
	if err != nil {
		return nil, fmt.Errorf("describe the cluster: %w", err)
	}
	c.brokers = len(response.Brokers)
	if response.ClusterID != nil {
		c.ID = *response.ClusterID
	}
	targets := map[string]*Target{}
	for _, name := range names {
		targets[name] = &Target{Name: name, outputs: map[int32]*output{}, rejected: map[string]rejection{}}
	}
	for _, topic := range response.Topics {
		t := targets[nameOf(topic)]
		switch err := kerr.ErrorForCode(topic.ErrorCode); {
		case t == nil:
		case errors.Is(err, kerr.InvalidTopicException), topic.IsInternal, catalog.IsKafkaTopic(t.Name):
			t.fail(refusalf("%q is not a valid name for the target topic", t.Name))
		case errors.Is(err, kerr.UnknownTopicOrPartition):
		case err != nil:
			t.fail(fmt.Errorf("describe topic %s: %w", t.Name, err))
		case len(topic.Partitions) > 0:
			t.ID = catalog.TopicID(topic.TopicID)
			t.Partitions = int32(len(topic.Partitions))
			t.ReplicationFactor = int16(len(topic.Partitions[0].Replicas))
		}
	}
	return targets, nil
}

// metadataRequest returns a request that creates no topic. Without names, it only lists the brokers.
func metadataRequest(names []string) *kmsg.MetadataRequest {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{}
	for _, name := range names {
		request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	return request
}

func nameOf(topic kmsg.MetadataResponseTopic) string { return orEmpty(topic.Topic) }

// forEach runs a step for each target that has not failed. The step's error makes its target fail.
func forEach(ctx context.Context, targets []*Target, step func(context.Context, *Target) error) error {
	var group errgroup.Group
	group.SetLimit(adminConcurrency)
	for _, t := range active(targets) {
		group.Go(func() error {
			stepCtx, cancel := context.WithTimeout(ctx, progressTimeout)
			defer cancel()
			t.fail(step(stepCtx, t))
			return ctx.Err()
		})
	}
	return group.Wait()
}

// active returns the targets that have not failed.
func active(targets []*Target) []*Target {
	return slices.DeleteFunc(slices.Clone(targets), func(t *Target) bool { return t.Err() != nil })
}

// awaitBrokers waits until each live broker has applied a change.
func (c *Cluster) awaitBrokers(ctx context.Context, hasApplied func(context.Context, *kgo.Broker) (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, progressTimeout)
	defer cancel()
	isDone := map[int32]bool{}
	for {
		response, err := metadataRequest(nil).RequestWith(ctx, c.client)
		if err != nil {
			return err
		}
		var waitErr error
		for _, broker := range response.Brokers {
			if isDone[broker.NodeID] {
				continue
			}
			isDone[broker.NodeID], err = hasApplied(ctx, c.client.Broker(int(broker.NodeID)))
			if !isDone[broker.NodeID] {
				waitErr = errors.Join(fmt.Errorf("broker %d has not applied the change", broker.NodeID), err)
			}
		}
		if waitErr == nil || sleep.For(ctx, pollInterval) != nil {
			return waitErr
		}
	}
}

// whileProgressing returns a context that is canceled with a cause if progress is not called for progressTimeout.
func whileProgressing(ctx context.Context, cause error) (_ context.Context, progress, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	stalled := time.AfterFunc(progressTimeout, func() { cancel(cause) })
	return ctx, func() { stalled.Reset(progressTimeout) }, func() {
		stalled.Stop()
		cancel(nil)
	}
}
