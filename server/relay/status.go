package relay

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// Status returns a snapshot of the relay's peers, buckets, routes and savings.
func (r *Relay) Status() *walbridgev1.RelayStatus {
	s := &walbridgev1.RelayStatus{Listen: r.peerListener.Addr().String(), Routes: r.router.status(time.Now())}
	figures, all := map[int32]peerStats{}, r.stats.snapshot()
	s.Savings = r.savingsStatus(all)
	for _, p := range all {
		figures[p.Broker] = p
	}
	md := r.metadata.Load()
	s.AgentConnected = md != nil
	if md != nil {
		s.RoutingConfig = md.routingConfig
		for id := range md.brokers {
			if _, known := figures[id]; !known && id != r.opts.BrokerID {
				figures[id] = peerStats{Broker: id, Wire: new(atomic.Int64)}
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(figures)) {
		p := figures[id]
		peer := &walbridgev1.RelayPeer{
			BrokerId: id, Fetchers: uint32(p.Fetchers), WireBytes: uint64(p.Wire.Load()), StoredBytes: uint64(p.Stored), InlineBytes: map[string]uint64{},
			MeanWrite: mean(p.StoreTime, p.Responses), Reads: uint64(p.Reads), ReadBytes: uint64(p.ReadBytes),
			MeanRead: mean(p.ReadTime, p.Rebuilt), ReadsFailed: uint64(p.Unread),
		}
		if md != nil {
			peer.Rack = md.brokers[id].GetRack()
		}
		peer.CooldownReason, peer.FollowerCooldownReason = r.links.fallback(id), r.router.followerFallback(time.Now(), id)
		peer.FallbackReason, peer.FallbackActive = peer.CooldownReason, peer.CooldownReason != ""
		if err := r.links.check(id); err != nil {
			peer.FallbackReason, peer.FallbackActive = err.Error(), md.checkLeader(id) == nil
		}
		for reason, bytes := range p.Direct {
			peer.InlineBytes[reason] = uint64(bytes)
		}
		s.Peers = append(s.Peers, peer)
	}
	if store := r.store.Load(); store != nil {
		for _, z := range store.Status() {
			reads := r.stats.readsFrom(z.Name)
			zone := &walbridgev1.RelayZone{
				Name: z.Name, Frames: z.Frames, Bytes: z.Bytes, Reads: uint64(reads.requests), ReadBytes: uint64(reads.bytes),
			}
			if z.Err != nil {
				zone.Error, zone.Since = z.Err.Error(), timestamppb.New(z.Since)
			}
			s.Zones = append(s.Zones, zone)
		}
	}
	return s
}

func mean(sum time.Duration, n int64) *durationpb.Duration {
	return durationpb.New(sum / time.Duration(max(n, 1)))
}
