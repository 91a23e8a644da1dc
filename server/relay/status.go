package relay

import (
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/cost"
	"github.com/walbridge/walbridge/server/relay/health"
	"github.com/walbridge/walbridge/server/relay/inlinepolicy"
)

// Status returns a snapshot of the relay's health, peers, buckets, routes and savings.
func (r *Relay) Status() *walbridgev1.RelayStatus {
	leaders, meanWrite := r.stats.snapshot()
	s := &walbridgev1.RelayStatus{
		Routes: r.topics.status(time.Now()), MeanWrite: durationpb.New(meanWrite), Savings: r.savingsStatus(),
	}
	o := r.observe()
	s.AgentConnected, s.Enabled, s.Health = o.AgentConnected, o.Enabled, health.Assess(o)
	s.Health.DollarsPerHour = s.Savings.DollarsPerHour
	md, peers := r.metadata.Load(), slices.Collect(maps.Keys(leaders))
	for _, f := range o.Flows {
		peers = append(peers, f.Follower)
	}
	if md != nil {
		s.RoutingConfig, s.Sizing, s.Clients = md.routingConfig, r.sizing(md), r.clients.Load()
		for id := range md.racks {
			if id != r.opts.BrokerID {
				peers = append(peers, id)
			}
		}
	}
	s.Health.DirectTopics = health.DirectTopics(o.Flows, s.Routes, s.RoutingConfig.GetTopics())
	if _, isKnown := r.opts.Prices[cost.CrossZone]; isKnown {
		s.Health.CrossAzPrice = new(r.opts.Prices.Dollars(cost.Usage{cost.CrossZone: 1 << 30}))
		for _, t := range s.Health.DirectTopics {
			t.DollarsPerMonth = new(r.opts.Prices.Dollars(cost.Usage{cost.CrossZone: t.BytesPerSecond * month.Seconds()}))
		}
	}
	slices.Sort(peers)
	for _, id := range slices.Compact(peers) {
		l := leaders[id]
		peer := &walbridgev1.RelayPeer{
			BrokerId: id, Reads: l.reads.requests, ReadBytes: l.reads.bytes, ReadsFailed: l.failures,
			MeanRead: durationpb.New(l.latency.value()),
		}
		r.traffic.describe(peer, md != nil)
		if md != nil {
			peer.Rack = md.racks[id]
			if md.isSameRack(id) {
				peer.FallbackReason = "both brokers are in the same rack"
			}
		}
		s.Peers = append(s.Peers, peer)
	}
	if store := r.store.Load(); store != nil {
		for _, z := range store.Status() {
			reads := r.stats.readsFrom(z.Name)
			zone := &walbridgev1.RelayZone{
				Name: z.Name, Frames: z.Frames, Bytes: z.Bytes, Reads: reads.requests, ReadBytes: reads.bytes,
			}
			if z.Err != nil {
				zone.Error, zone.Since = z.Err.Error(), timestamppb.New(z.Since)
			}
			s.Zones = append(s.Zones, zone)
		}
	}
	return s
}

// sizing assumes that the other leaders in this zone are like this one. It returns nil without relayed traffic.
func (r *Relay) sizing(md *metadata) *walbridgev1.RelaySizing {
	plan := r.plan()
	if !r.opts.Policy.IsWorthStoring(plan.Second) {
		return nil
	}
	var leaders []inlinepolicy.Plan
	for id := range md.racks {
		if md.isSameRack(id) {
			leaders = append(leaders, plan)
		}
	}
	s := r.opts.Policy.Sizing([][]inlinepolicy.Plan{leaders}, r.opts.BufferSize)
	return &walbridgev1.RelaySizing{
		Writes: s.Writes, Reads: s.Reads, WriteLimit: s.WriteLimit, ReadLimit: s.ReadLimit, Cores: s.Cores, Warnings: s.Warnings,
	}
}
