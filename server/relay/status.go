package relay

import (
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/walbridge/walbridge/pool"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/cost"
	"github.com/walbridge/walbridge/server/cost/costmodel"
	"github.com/walbridge/walbridge/server/relay/health"
)

// Status returns a snapshot of the relay's health, peers, buckets, routes and savings.
func (r *Relay) Status() *walbridgev1.RelayStatus {
	observation := r.observe()
	md := r.metadata.Load()
	status := &walbridgev1.RelayStatus{
		HasSession: observation.AgentConnected,
		Enabled:    observation.Enabled,
		Health:     health.Assess(observation),
		Routes:     r.topics.status(time.Now()),
		Peers:      r.peerStatuses(md, observation.Flows),
		Zones:      r.zoneStatuses(),
		MeanWrite:  durationpb.New(r.stats.meanWrite()),
		Savings:    r.savingsStatus(),
	}
	if md != nil {
		status.RoutingConfig = md.routingConfig
		status.Sizing = r.sizing(md)
		status.Clients = r.clients.Load()
	}
	status.Health.DollarsPerHour = status.Savings.DollarsPerHour
	status.Health.SecondsSinceChange = r.changes.secondsSince(time.Now())
	status.Health.DirectTopics = health.DirectTopics(observation.Flows, status.Routes, status.RoutingConfig.GetTopics())
	r.priceDirectTopics(status.Health)
	return status
}

// priceDirectTopics adds the price of a cross-AZ GB and the monthly cost of each direct topic, if that price is known.
func (r *Relay) priceDirectTopics(h *walbridgev1.RelayHealth) {
	const bytesPerGB = 1 << 30
	_, isKnown := r.opts.Prices[cost.CrossZone]
	if !isKnown {
		return
	}
	h.CrossAzPrice = new(r.opts.Prices.Dollars(cost.Usage{cost.CrossZone: bytesPerGB}))
	for _, topic := range h.DirectTopics {
		bytesPerMonth := topic.BytesPerSecond * cost.Month.Seconds()
		topic.DollarsPerMonth = new(r.opts.Prices.Dollars(cost.Usage{cost.CrossZone: bytesPerMonth}))
	}
}

// peerStatuses describes the other brokers, in order of their ids. It includes former brokers that this broker has
// replicated from or to. md is nil while no agent is connected.
func (r *Relay) peerStatuses(md *metadata, flows []health.Flow) []*walbridgev1.RelayPeer {
	leaders := r.stats.fetchesByLeader()
	ids := slices.Collect(maps.Keys(leaders))
	for _, f := range flows {
		ids = append(ids, f.Follower)
	}
	if md != nil {
		for id := range md.racks {
			if id != r.opts.BrokerID {
				ids = append(ids, id)
			}
		}
	}
	slices.Sort(ids)

	var peers []*walbridgev1.RelayPeer
	for _, id := range slices.Compact(ids) {
		peers = append(peers, r.peerStatus(md, id, leaders[id]))
	}
	return peers
}

// peerStatus describes another broker in both of its roles: as a leader that this broker reads from, and as a follower.
func (r *Relay) peerStatus(md *metadata, id int32, fetched leaderStats) *walbridgev1.RelayPeer {
	peer := &walbridgev1.RelayPeer{
		BrokerId:    id,
		Reads:       fetched.reads.requests,
		ReadBytes:   fetched.reads.bytes,
		ReadsFailed: fetched.failures,
		MeanRead:    durationpb.New(fetched.latency.mean()),
	}
	r.traffic.describeCounters(peer)
	if md == nil {
		return peer // Without an agent, the follower's current state is unknown.
	}
	r.traffic.describeFetchers(peer)
	peer.Rack = md.racks[id]
	if md.isSameRack(id) {
		peer.DirectReason = "both brokers are in the same rack"
	}
	return peer
}

// PoolStats describes the pre-warmed writers of each bucket. It returns nil unless the store is running.
func (r *Relay) PoolStats() []pool.Stats {
	store := r.store.Load()
	if store == nil {
		return nil
	}
	var stats []pool.Stats
	for _, zone := range store.Status() {
		stats = append(stats, zone.Pool)
	}
	return stats
}

// zoneStatuses describes the buckets in order of preference. It returns nil unless the store is running.
func (r *Relay) zoneStatuses() []*walbridgev1.RelayZone {
	store := r.store.Load()
	if store == nil {
		return nil
	}
	var zones []*walbridgev1.RelayZone
	for _, writes := range store.Status() {
		reads := r.stats.readsFrom(writes.Name)
		zone := &walbridgev1.RelayZone{
			Name:      writes.Name,
			Frames:    writes.Frames,
			Bytes:     writes.Bytes,
			Reads:     reads.requests,
			ReadBytes: reads.bytes,
		}
		if writes.Err != nil {
			zone.Error = writes.Err.Error()
			zone.Since = timestamppb.New(writes.Since)
		}
		zones = append(zones, zone)
	}
	return zones
}

// sizing estimates the load on this zone's bucket and on this daemon. It assumes that every broker in the zone leads as
// much traffic as this broker. It returns nil if too little traffic is relayed to be stored.
func (r *Relay) sizing(md *metadata) *walbridgev1.RelaySizing {
	plan := r.plan()
	if !r.opts.Policy.IsWorthStoring(plan.Second) {
		return nil
	}
	var leadersInZone []costmodel.Plan
	for id := range md.racks {
		if md.isSameRack(id) {
			leadersInZone = append(leadersInZone, plan)
		}
	}
	sizing := r.opts.Policy.Sizing([][]costmodel.Plan{leadersInZone}, r.opts.BufferSize)
	return &walbridgev1.RelaySizing{
		Writes:     sizing.Writes,
		Reads:      sizing.Reads,
		WriteLimit: sizing.WriteLimit,
		ReadLimit:  sizing.ReadLimit,
		Cores:      sizing.Cores,
		Warnings:   sizing.Warnings,
	}
}
