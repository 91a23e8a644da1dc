package main

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/kafkaclient"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// printRelay prints how followers replicate, with a line for each direction between this broker and another.
func printRelay(row func(key, format string, args ...any), r *walbridgev1.RelayStatus) {
	if r == nil {
		row("relay", "off: relay.listen is not set")
		return
	}
	row("relay", "on %s", r.GetListen())
	if c := r.GetRoutingConfig(); c.GetInclude()+c.GetExclude() != "" {
		row("routing", "walbridge.topics.include=%s walbridge.topics.exclude=%s", c.GetInclude(), c.GetExclude())
	}
	if problem := r.GetRoutingConfig().GetError(); problem != "" {
		row("routing", "all topics are direct: %s", problem)
	}
	printSavings(row, r.GetSavings())
	for _, z := range r.GetZones() {
		if z.GetError() != "" {
			row("", "zone %s has not been used for followers' batches since %s: %s", z.GetName(),
				z.GetSince().AsTime().Format(time.RFC3339), z.GetError())
		}
		if z.GetFrames()+z.GetReads() > 0 {
			row("", "zone %s: %s written in %d requests, %s on average; %s read in %d requests", z.GetName(), size(z.GetBytes()),
				z.GetFrames(), size(z.GetBytes()/max(z.GetFrames(), 1)), size(z.GetReadBytes()), z.GetReads())
		}
	}
	for _, p := range r.GetPeers() {
		from := "through the store, for relayed topics"
		if p.GetFallbackReason() != "" {
			from = "directly: " + p.GetFallbackReason()
		}
		if p.GetReads() > 0 {
			from += fmt.Sprintf("; %s in %d reads, %v on average, %d failed", size(p.GetReadBytes()), p.GetReads(),
				p.GetMeanRead().AsDuration().Round(10*time.Microsecond), p.GetReadsFailed())
		}
		row(fmt.Sprintf("broker %d", p.GetBrokerId()), "this broker fetches from it %s", from)
		if p.GetFollowerCooldownReason() != "" {
			row("", "it fetches from this broker directly: %s", p.GetFollowerCooldownReason())
		}
		if p.GetFetchers() > 0 || p.GetStoredBytes() > 0 || len(p.GetInlineBytes()) > 0 {
			row("", "it fetched %s through the store, %v on average, and %s", size(p.GetStoredBytes()),
				p.GetMeanWrite().AsDuration().Round(10*time.Microsecond), direct(p.GetInlineBytes()))
		}
	}
	printTopics(row, r.GetTopics())
}

// printRoutes prints a table of the busiest topics with their routes. Cells are separated by tabs.
func printRoutes(w io.Writer, routes []*walbridgev1.TopicRoute) {
	if len(routes) == 0 {
		return
	}
	const shown = 20
	fmt.Fprintln(w, "\nTOPIC\tPRODUCED\tROUTE\tREASON")
	for _, r := range routes[:min(len(routes), shown)] {
		route := "direct"
		if r.GetRelayed() {
			route = "relayed"
		}
		fmt.Fprintf(w, "%s\t%.2f MB/s\t%s\t%s\n", r.GetTopic(), r.GetBytesPerSecond()/1e6, route, r.GetReason())
	}
	if len(routes) > shown {
		fmt.Fprintf(w, "and %d more; see --output json\n", len(routes)-shown)
	}
}

// printSavings prints what the relay keeps within zones, and what that is worth.
func printSavings(row func(key, format string, args ...any), s *walbridgev1.RelaySavings) {
	if s == nil {
		return
	}
	row("saves", "%s did not cross zones, %s did", size(s.GetAvoidedBytes()), size(s.GetCrossAzBytes()))
	switch {
	case s.GetCrossAzFree():
		row("", "no money: traffic between zones costs nothing here. Remove relay.listen; the zones serve topics with one replica")
	case s.DollarsPerHour != nil:
		row("", "$%.2f an hour in the last minute", s.GetDollarsPerHour())
	default:
		row("", "dollars unknown: put these prices into a file and set relay.prices to it: %s", strings.Join(s.GetUnknownPrices(), ", "))
	}
}

// printTopics prints the topics with the most traffic.
func printTopics(row func(key, format string, args ...any), topics []*walbridgev1.RelayTopic) {
	const shown = 15
	for i, t := range topics {
		if i == shown {
			row("", "and %d more; see --output json", len(topics)-shown)
			break
		}
		row("topic "+cmp.Or(t.GetName(), t.GetTopicId(), "all others"), "%s through the store, %s from the leader",
			size(t.GetStoredBytes()), size(t.GetInlineBytes()))
	}
}

// nameTopics adds the names that the cluster has for the topics, and puts those with the most traffic first. A topic that was
// deleted has none.
func nameTopics(ctx context.Context, topics []*walbridgev1.RelayTopic, bootstrap, properties string) error {
	kafka, err := kafkaclient.New(bootstrap, properties)
	if err != nil {
		return exitError{exitUsage, err}
	}
	defer kafka.Close()
	known, err := kadm.NewClient(kafka).ListTopicsWithInternal(ctx)
	if err != nil {
		return fmt.Errorf("names of topics from %s: %w", bootstrap, err)
	}
	names := map[string]string{}
	for _, t := range known {
		names[base64.RawURLEncoding.EncodeToString(t.ID[:])] = t.Topic
	}
	for _, t := range topics {
		t.Name = names[t.GetTopicId()]
	}
	slices.SortFunc(topics, func(a, b *walbridgev1.RelayTopic) int {
		return cmp.Or(cmp.Compare(b.GetStoredBytes()+b.GetInlineBytes(), a.GetStoredBytes()+a.GetInlineBytes()),
			cmp.Compare(a.GetTopicId(), b.GetTopicId()))
	})
	return nil
}

// reasons explains to operators why batches bypassed the store.
var reasons = map[string]string{
	"below_min_size": "too little to fill an object", "store_timeout": "the store was slow", "store_unavailable": "no zone was available",
	"catch_up": "it was catching up", "excluded": "the topic was moving to the direct route", "buffer_full": "relay.buffer_size was reached",
	"read_failed": "it could not read the store", "parse_error": "responses that could not be read", "partial_batch": "parts of batches",
}

func direct(bytes map[string]uint64) string {
	if len(bytes) == 0 {
		return "nothing without it"
	}
	var list []string
	for _, reason := range slices.Sorted(maps.Keys(bytes)) {
		list = append(list, fmt.Sprintf("%s (%s)", size(bytes[reason]), reasons[reason]))
	}
	return strings.Join(list, ", ") + " without it"
}
