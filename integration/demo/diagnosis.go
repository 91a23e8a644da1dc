package main

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"time"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// lowSaving is the fraction of cross-AZ traffic saved below which the demo prints a diagnosis.
const lowSaving = 0.7

// diagnosis accumulates the status of the leader's daemon during the run, so that it includes transient fallbacks.
type diagnosis struct {
	// states has each reported route and fallback. Descriptions that differ only in their numbers share a key.
	states map[string]state
	leader *walbridgev1.RelayStatus
}

type state struct {
	description string // the most recent one
	duration    time.Duration
}

var number = regexp.MustCompile(`\d[\d.]*`)

// pollStatus attributes the elapsed time to the current status of the leader's daemon. If that is unresponsive, it is
// reported but does not fail the demo, because followers fall back to direct replication.
func (c *cluster) pollStatus(ctx context.Context, elapsed time.Duration) {
	status, err := c.bed.Zones[leaderID-1].Status(ctx)
	if err != nil {
		c.out.logf("%v", err)
		return
	}
	c.diagnosis.observe(status.GetRelay(), elapsed)
}

func (d *diagnosis) observe(status *walbridgev1.RelayStatus, elapsed time.Duration) {
	if d.states == nil {
		d.states = map[string]state{}
	}
	add := func(broker int32, description string) {
		key := fmt.Sprint(broker, number.ReplaceAllString(description, ""))
		d.states[key] = state{description, d.states[key].duration + elapsed}
	}
	for _, p := range status.GetPeers() {
		if reason := p.GetFallbackReason(); reason != "" {
			add(p.GetBrokerId(), fmt.Sprintf("broker %d fetched directly (%s)", p.GetBrokerId(), reason))
		}
	}
	d.leader = status
	add(leaderID, d.route(bulkTopic))
}

// route describes the route that the leader last reported for the topic.
func (d *diagnosis) route(topic string) string {
	for _, r := range d.leader.GetRoutes() {
		if r.GetTopic() != topic {
			continue
		}
		if r.GetRelayed() {
			return fmt.Sprintf("%s: relayed (%s)", topic, r.GetReason())
		}
		return fmt.Sprintf("%s: direct (%s)", topic, r.GetReason())
	}
	return topic + ": direct (not listed in the leader's status)"
}

// storedBytes returns the number of bytes that followers fetched through object storage.
func (d *diagnosis) storedBytes() (total uint64) {
	for _, p := range d.leader.GetPeers() {
		total += p.GetStoredBytes()
	}
	return total
}

// explain returns the evidence for a low saving, given the sum of the samples with Walbridge enabled and the
// intended bulk rate.
func (d *diagnosis) explain(after sample, bulkMBps float64) []string {
	rate := float64(len(after.bulk)) * bulkRecordBytes / 1e6 / after.duration.Seconds()
	lines := []string{fmt.Sprintf("the bulk producers achieved %.1f of %g MB/s", rate, bulkMBps)}
	if rate < 0.9*bulkMBps {
		lines[0] += "; the machine is probably overloaded"
	}
	for _, key := range slices.Sorted(maps.Keys(d.states)) {
		s := d.states[key]
		lines = append(lines, fmt.Sprintf("%s for %.1f of %.1f s", s.description, s.duration.Seconds(), after.duration.Seconds()))
	}
	inline := map[string]uint64{}
	for _, p := range d.leader.GetPeers() {
		for reason, bytes := range p.GetInlineBytes() {
			inline[reason] += bytes
		}
	}
	for _, reason := range slices.Sorted(maps.Keys(inline)) {
		if inline[reason] > 0 {
			lines = append(lines,
				fmt.Sprintf("the leader sent %.1f MB inline (reason: %s)", float64(inline[reason])/1e6, reason))
		}
	}
	return lines
}
