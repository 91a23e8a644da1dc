package exporter

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/client/agentclient"
	"github.com/walbridge/walbridge/client/subnets"
	"github.com/walbridge/walbridge/report/cluster"
	"github.com/walbridge/walbridge/report/ledger"
)

// warningInterval is how often the log repeats the missing brokers. Their errors may have changed.
const warningInterval = time.Minute

// Poller polls a cluster whose brokers come and go. It is not safe for concurrent use.
type Poller struct {
	Client *kgo.Client
	// Subnets has the zones of the consumers of the brokers without an agent.
	Subnets subnets.Lookup
	// Platform replaces the detected platform, unless it is zero.
	Platform cluster.Platform
	Log      *slog.Logger

	// cluster has the latest list of the brokers.
	cluster cluster.Cluster
	meter   ledger.Meter
	// sampler is nil while all brokers have an agent. The poller then needs no permission on topics and groups.
	sampler *cluster.Sampler
	// missing and gaps are what the latest log messages have reported.
	missing []int32
	gaps    []string
	// warnedAt is the time of the latest message about missing brokers.
	warnedAt time.Time
}

// Start takes the first poll, which has no traffic yet. It fails if neither source works for any broker.
func (p *Poller) Start(ctx context.Context) (Poll, error) {
	var err error
	p.cluster, err = cluster.DescribeBrokers(ctx, p.Client)
	if err != nil {
		return Poll{}, err
	}
	first, err := p.poll(ctx)
	// A broker whose groups cannot be listed counts as missing. Any tenant can cause that, so it must not prevent the start.
	hasLogs := p.sampler != nil && err == nil
	if first.Reporting == 0 && !hasLogs {
		return Poll{}, errors.Join(errors.New("no broker has returned its traffic or its logs"), err)
	}
	return first, nil
}

// Next returns the traffic since the previous poll. [Poller.Start] must have succeeded.
func (p *Poller) Next(ctx context.Context) Poll {
	// After an error, the known brokers are polled, and count as missing if they fail too.
	described, err := cluster.DescribeBrokers(ctx, p.Client)
	if err == nil {
		p.cluster = described
	}
	poll, _ := p.poll(ctx) // It has logged the error.
	return poll
}

// poll returns the traffic since the previous poll. The error is that of the estimate, and the result is valid despite it.
func (p *Poller) poll(ctx context.Context) (Poll, error) {
	p.cluster.Platform = cmp.Or(p.Platform, p.cluster.Platform)
	brokers := slices.Sorted(maps.Keys(p.cluster.Brokers))
	agents := agentclient.PollAccounts(ctx, p.Client, brokers)
	sources := ledger.Poll{Accounts: agents.Accounts, WithoutAccount: agents.WithoutAccount, Cluster: p.cluster, Subnets: p.Subnets}

	var sampleErr error
	var gaps []string
	if len(agents.WithoutAccount) > 0 {
		sources.Activity, gaps, sampleErr = p.sample(ctx)
	} else if len(agents.Accounts) == len(brokers) {
		p.sampler = nil
	}
	for _, account := range agents.Accounts {
		p.cluster.SetZones(account.GetBrokerZones())
	}
	poll := Poll{Interval: p.meter.AddPoll(sources), Cluster: p.cluster}

	var missing []int32
	for _, id := range brokers {
		switch {
		case agents.Accounts[id] != nil:
			poll.Reporting++
		case slices.Contains(agents.WithoutAccount, id) && sampleErr == nil && !p.sampler.HasFailed(id):
			poll.Estimated++
		default:
			missing = append(missing, id)
		}
	}
	poll.Missing = len(missing)
	if ctx.Err() == nil { // A shutdown makes all requests fail.
		p.logChanges(missing, agents.Errors, gaps)
	}
	return poll, sampleErr
}

// sample returns the input of the estimate, and a sentence about each part that it lacks.
func (p *Poller) sample(ctx context.Context) (activity cluster.Activity, gaps []string, err error) {
	if p.sampler == nil {
		p.sampler = cluster.NewSampler(p.Client)
	}
	activity, err = p.sampler.Sample(ctx)
	if err != nil {
		return cluster.Activity{}, []string{err.Error()}, err
	}
	p.sampler.ForgetDeleted()
	p.cluster.DescribeSelectors(ctx, p.Client)
	return activity, p.sampler.Gaps(), nil
}

func (p *Poller) logChanges(missing []int32, brokerErrors map[int32]string, gaps []string) {
	hasChanged := !slices.Equal(missing, p.missing)
	switch {
	case len(missing) > 0 && (hasChanged || time.Since(p.warnedAt) >= warningInterval):
		p.Log.Warn("exporter: brokers do not report; their traffic is missing", "brokers", missing, "errors", brokerErrors)
		p.warnedAt = time.Now()
	case hasChanged:
		p.Log.Info("exporter: all brokers report")
	}
	if len(gaps) > 0 && !slices.Equal(gaps, p.gaps) {
		p.Log.Warn("exporter: the estimate is incomplete", "cause", strings.Join(gaps, "; "))
	}
	p.missing = missing
	p.gaps = gaps
}
