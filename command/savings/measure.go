package savings

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/client/agentclient"
	"github.com/walbridge/walbridge/client/subnets"
	"github.com/walbridge/walbridge/internal/console"
	"github.com/walbridge/walbridge/report/cluster"
	"github.com/walbridge/walbridge/report/ledger"
	"github.com/walbridge/walbridge/report/plan"
)

// measurement collects the growth of a cluster's logs, and the traffic that its agents count.
type measurement struct {
	kafka   *kgo.Client
	cluster cluster.Cluster
	subnets subnets.Lookup
	agents  ledger.Measurement
}

// startMeasurement polls the agents for the first time. They may translate the cluster's racks, so call it before the cloud
// is detected.
func startMeasurement(ctx context.Context, kafka *kgo.Client, described cluster.Cluster, zones subnets.Lookup) *measurement {
	m := &measurement{kafka: kafka, cluster: described, subnets: zones, agents: ledger.Measurement{AccountingOff: map[int32]string{}}}
	m.pollAgents(ctx, cluster.Activity{})
	return m
}

func (m *measurement) pollAgents(ctx context.Context, activity cluster.Activity) {
	poll := agentclient.PollAccounts(ctx, m.kafka, slices.Collect(maps.Keys(m.cluster.Brokers)))
	m.agents.AddPoll(ledger.Poll{
		Accounts: poll.Accounts, WithoutAccount: poll.WithoutAccount, Cluster: m.cluster, Activity: activity, Subnets: m.subnets,
	})
	maps.Copy(m.agents.AccountingOff, poll.AccountingOff)
	m.agents.DescribeAgents(m.cluster)
}

// report measures for a duration, and adds the result to the input of a report. It returns both a report and an error if a failure
// ended the measurement early.
func (m *measurement) report(ctx context.Context, duration time.Duration, progress io.Writer, input plan.Input) (*plan.Report, error) {
	load, err := m.measure(ctx, duration, progress)
	if load.Duration == 0 {
		return nil, err
	}
	input.Cluster, input.Load, input.Traffic, input.End = m.cluster, load, &m.agents, time.Now()
	report := plan.NewReport(input)
	if err != nil {
		return report, fmt.Errorf("measurement ended after %v: %w", load.Duration.Round(time.Second), err)
	}
	return report, nil
}

// measure calls [cluster.Measure] and shows its progress. It polls the agents after each sample.
func (m *measurement) measure(ctx context.Context, duration time.Duration, progress io.Writer) (cluster.Load, error) {
	start := time.Now()
	var appendedBytes atomic.Int64
	stopProgress := console.ShowProgress(progress, func() string {
		line := fmt.Sprintf("%v of %v measured", time.Since(start).Round(time.Second), duration)
		if appendedBytes.Load() > 0 {
			line += fmt.Sprintf(", %s appended", console.FormatBytes(appendedBytes.Load()))
		}
		return line
	})
	defer stopProgress()
	return cluster.Measure(ctx, m.kafka, duration, func(activity cluster.Activity) {
		m.pollAgents(ctx, activity)
		for _, partition := range activity.Partitions {
			appendedBytes.Add(int64(partition.Bytes))
		}
	})
}
