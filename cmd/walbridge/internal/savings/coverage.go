package savings

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/bill"
	"github.com/walbridge/walbridge/cmd/walbridge/internal/model"
)

// Coverage states which part of the cluster a report is based on.
type Coverage struct {
	// Partial reports whether there are Gaps. Each describes missing data and its cause.
	Partial bool     `json:"partial"`
	Gaps    []string `json:"gaps,omitempty"`
	// The counts include offline brokers, and idle, internal and hidden topics. The measured ones are those with
	// complete samples; there are none if the report needed no measurement.
	BrokerCount     int `json:"broker_count"`
	MeasuredBrokers int `json:"measured_broker_count"`
	TopicCount      int `json:"topic_count"`
	MeasuredTopics  int `json:"measured_topic_count"`
}

// NewUnmeasured returns the report for a cluster that has a [NoSavingsReason].
func NewUnmeasured(c model.Cluster, reason, cloud string) *Report {
	r := &Report{Cluster: c.ID, Reason: reason, Cloud: cloud}
	r.Coverage = Coverage{BrokerCount: len(c.Brokers) + len(c.Offline), TopicCount: len(c.Routing)}
	r.addOffline(c.Offline) // They may be in other AZs.
	return r
}

func newCoverage(c model.Cluster, l Load) (v Coverage) {
	offline, topics := slices.Clone(c.Offline), map[string]bool{}
	for _, f := range l.Flows {
		offline, topics[f.Topic] = append(offline, c.UnknownBrokers(f.Replicas)...), true
	}
	offline = sortedSet(offline)
	v.addOffline(offline)
	v.BrokerCount, v.MeasuredBrokers = len(c.Brokers)+len(offline), len(c.Brokers)
	for _, id := range slices.Sorted(maps.Keys(l.FailedBrokers)) {
		if b, ok := c.Brokers[id]; ok {
			v.MeasuredBrokers--
			v.addGap("broker %d (%s) did not return its log sizes and offsets: %v", id, b.Host, l.FailedBrokers[id])
		}
	}
	for _, topic := range slices.Concat(l.Incomplete, l.Hidden) {
		topics[topic] = true
	}
	v.TopicCount, v.MeasuredTopics = len(topics), len(topics)-len(l.Incomplete)-len(l.Hidden)
	if len(l.Incomplete) > 0 {
		v.addGap("topics with partitions whose leader was missing or did not respond: %s", bill.List(l.Incomplete))
	}
	if len(l.Hidden) > 0 {
		v.addGap("topics left out for lack of the Describe permission: %s", bill.List(l.Hidden))
	}
	if len(c.DeniedConfigs) > 0 {
		v.addGap("topics with unknown routing for lack of the DescribeConfigs permission: %s",
			bill.List(c.DeniedConfigs))
	}
	return v
}

func (v *Coverage) addOffline(brokers []int32) {
	for _, id := range brokers {
		v.addGap("broker %d has replicas but was offline at the start, so its rack and traffic are unknown", id)
	}
}

func (v *Coverage) addGap(format string, args ...any) {
	v.Partial, v.Gaps = true, append(v.Gaps, fmt.Sprintf(format, args...))
}

// Err returns an error that lists the gaps, or nil if there are none.
func (v Coverage) Err() error {
	if !v.Partial {
		return nil
	}
	return fmt.Errorf("the report is partial: %s", strings.Join(v.Gaps, "; "))
}

// print writes the lines that precede the text report.
func (v Coverage) print(w io.Writer, isMeasured bool) {
	if v.Partial {
		fmt.Fprintf(w, "PARTIAL REPORT. The figures and the verdict may not hold for the whole cluster:\n  - %s\n\n",
			strings.Join(v.Gaps, "\n  - "))
	}
	if isMeasured {
		fmt.Fprintf(w, "Fully measured: %d of %d brokers and %d of %d topics.\n",
			v.MeasuredBrokers, v.BrokerCount, v.MeasuredTopics, v.TopicCount)
	}
}
