package main

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

func (v *statusView) addRelay(r *walbridgev1.RelayStatus) {
	if r == nil {
		v.add("relay", "disabled: relay.listen is empty")
		return
	}
	v.add("relay", "listening on %s", r.GetListen())
	if c := r.GetRoutingConfig(); c.GetInclude()+c.GetExclude() != "" {
		v.add("routing", "walbridge.topics.include=%s walbridge.topics.exclude=%s", c.GetInclude(), c.GetExclude())
	}
	if message := r.GetRoutingConfig().GetError(); message != "" {
		v.add("routing", "all topics are direct: %s", message)
	}
	if s := r.GetSavings(); s != nil {
		v.addSavings(s)
	}
	zones := v.addTable("RELAY ZONE\tWRITES\tWRITTEN\tAVG SIZE\tREADS\tREAD\tSTATE", 0)
	for _, z := range r.GetZones() {
		state := "healthy"
		if z.GetError() != "" {
			state = fmt.Sprintf("unhealthy since %s: %s", z.GetSince().AsTime().Format(time.RFC3339), z.GetError())
		}
		zones.add(z.GetName(), z.GetFrames(), size(z.GetBytes()), size(z.GetBytes()/max(z.GetFrames(), 1)),
			z.GetReads(), size(z.GetReadBytes()), state)
	}
	v.addPeers(r.GetPeers())
	topics := v.addTable("TOPIC\tVIA BUCKET\tINLINE", maxListed)
	for _, t := range r.GetTopics() {
		topics.add(cmp.Or(t.GetName(), t.GetTopicId(), "(others)"), size(t.GetStoredBytes()), size(t.GetInlineBytes()))
	}
	routes := v.addTable("TOPIC\tPRODUCED\tROUTE\tREASON", maxListed)
	for _, t := range r.GetRoutes() {
		route := "direct"
		if t.GetRelayed() {
			route = "relayed"
		}
		routes.add(t.GetTopic(), fmt.Sprintf("%.2f MB/s", t.GetBytesPerSecond()/1e6), route, t.GetReason())
	}
}

// addPeers adds a table for each direction: this broker's fetches from leaders, and followers' fetches from it.
func (v *statusView) addPeers(peers []*walbridgev1.RelayPeer) {
	const precision = 10 * time.Microsecond
	leaders := v.addTable("LEADER\tVIA BUCKET\tREADS\tFAILED\tAVG READ\tRELAY", 0)
	followers := v.addTable("FOLLOWER\tVIA BUCKET\tINLINE\tAVG WRITE\tDETAILS", 0)
	for _, p := range peers {
		state := "available"
		if p.GetFallbackReason() != "" {
			state = "direct: " + p.GetFallbackReason()
		}
		leaders.add(p.GetBrokerId(), size(p.GetReadBytes()), p.GetReads(), p.GetReadsFailed(),
			p.GetMeanRead().AsDuration().Round(precision), state)

		var details []string
		if p.GetFollowerCooldownReason() != "" {
			details = append(details, "direct: "+p.GetFollowerCooldownReason())
		}
		var inline uint64
		for _, reason := range slices.Sorted(maps.Keys(p.GetInlineBytes())) {
			n := p.GetInlineBytes()[reason]
			inline += n
			details = append(details, reason+" "+size(n))
		}
		if p.GetFetchers() > 0 || p.GetStoredBytes() > 0 || len(details) > 0 {
			followers.add(p.GetBrokerId(), size(p.GetStoredBytes()), size(inline),
				p.GetMeanWrite().AsDuration().Round(precision), cmp.Or(strings.Join(details, "; "), "-"))
		}
	}
}

func (v *statusView) addSavings(s *walbridgev1.RelaySavings) {
	v.add("cross-AZ", "%s avoided, %s transferred", size(s.GetAvoidedBytes()), size(s.GetCrossAzBytes()))
	switch {
	case s.GetCrossAzFree():
		v.add("savings", "none: cross-AZ traffic is free here; set walbridge.relay.enable=false")
	case s.DollarsPerHour != nil:
		v.add("savings", "$%.2f per hour, based on the last minute", s.GetDollarsPerHour())
	default:
		v.add("savings", "unknown: set relay.prices to a file with %s", strings.Join(s.GetUnknownPrices(), ", "))
	}
}

// resolveTopicNames fills in the topic names and sorts the topics by descending traffic. Deleted topics get no name.
func resolveTopicNames(ctx context.Context, topics []*walbridgev1.RelayTopic, flags kafkaFlags) error {
	kafka, err := flags.newClient()
	if err != nil {
		return err
	}
	defer kafka.Close()
	known, err := kadm.NewClient(kafka).ListTopicsWithInternal(ctx)
	if err != nil {
		return fmt.Errorf("list topics at %s: %w", flags.bootstrap, err)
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
