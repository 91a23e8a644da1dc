package relay

import (
	"crypto/x509"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/health"
)

// Status returns a snapshot of the relay's health, peers, buckets, routes and savings, as this daemon observes them.
func (r *Relay) Status() *walbridgev1.RelayStatus {
	s := &walbridgev1.RelayStatus{Listen: r.peerListener.Addr().String(), Routes: r.router.status(time.Now())}
	peers := r.stats.snapshot()
	s.Savings = r.savingsStatus(peers)
	o := r.observe()
	s.AgentConnected, s.Enabled, s.Health = o.AgentConnected, o.Enabled, health.Assess(o)
	s.Health.DirectTopics, s.Health.DollarsPerHour = health.DirectTopics(o.Flows), s.Savings.DollarsPerHour
	md := r.metadata.Load()
	if md != nil {
		s.RoutingConfig, s.Authentication = md.routingConfig, md.authentication()
		for id := range md.brokers {
			if _, known := peers[id]; !known && id != r.opts.BrokerID {
				peers[id] = peerStats{}
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(peers)) {
		p := peers[id]
		peer := &walbridgev1.RelayPeer{
			BrokerId: id, Fetchers: uint32(p.fetchers), WireBytes: uint64(p.wireBytes),
			StoredBytes: uint64(p.storedBytes), InlineBytes: p.inlineBytes,
			Reads: p.reads.requests, ReadBytes: p.reads.bytes, ReadsFailed: p.readFailures,
			MeanWrite: durationpb.New(p.writeLatency.mean()), MeanRead: durationpb.New(p.readLatency.mean()),
		}
		if md != nil {
			peer.Rack = md.brokers[id].GetRack()
		}
		peer.CooldownReason = r.links.fallback(id)
		peer.FollowerCooldownReason = r.router.lastHeartbeat(time.Now(), id).GetFallback()
		peer.FallbackReason = peer.CooldownReason
		if err := r.links.check(id); err != nil {
			peer.FallbackReason = err.Error()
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

func (md *clusterMetadata) authentication() *walbridgev1.RelayAuthentication {
	if md.credentialsErr != nil {
		return &walbridgev1.RelayAuthentication{Error: md.credentialsErr.Error()}
	}
	if leaf := md.credentials.Certificate(); leaf != nil {
		return &walbridgev1.RelayAuthentication{Subject: leaf.Subject.String(), NotAfter: timestamppb.New(leaf.NotAfter)}
	}
	return &walbridgev1.RelayAuthentication{SharedSecret: md.credentials != nil}
}

// certificate returns the broker's certificate, or nil.
func (r *Relay) certificate() *x509.Certificate {
	if md := r.metadata.Load(); md != nil {
		return md.credentials.Certificate()
	}
	return nil
}
