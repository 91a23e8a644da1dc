package fence

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"path"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/server/wal"
)

// Concurrency limits the partitions whose claims are read or written at once.
const Concurrency = 32

// Partition identifies a partition.
type Partition struct {
	TopicID [16]byte
	ID      int32
}

// String returns the name of the directory below <cluster>/partitions that holds the partition's claims.
func (p Partition) String() string {
	return fmt.Sprintf("%s-%d", base64.RawURLEncoding.EncodeToString(p.TopicID[:]), p.ID)
}

// Claim records that a broker may acknowledge records of a partition. All fields are in the name of its object.
type Claim struct {
	LeaderEpoch, Broker int32
	BrokerEpoch         int64
	// HighWatermark is that of the broker's log before recovery. All earlier offsets were committed.
	HighWatermark int64
}

const (
	claimFormat, acceptedFormat   = "%010d-%d-%d-%d", "%010d-accepted-%d"
	releasedFormat, resumedFormat = "released-%d-%d", "resumed-%d"
)

func (c Claim) name() string {
	return fmt.Sprintf(claimFormat, c.LeaderEpoch, c.Broker, c.BrokerEpoch, c.HighWatermark)
}

func (c Claim) compare(o Claim) int {
	return cmp.Or(cmp.Compare(c.LeaderEpoch, o.LeaderEpoch), cmp.Compare(c.BrokerEpoch, o.BrokerEpoch))
}

// History is the content of a partition's directory.
type History struct {
	// Claims are ordered by leader epoch.
	Claims []Claim
	// Accepted is the last leader epoch in which an operator accepted a loss, or -1.
	Accepted int32
	// Committed is the high watermark that remained after that loss. It replaces those of all earlier claims.
	Committed int64
	// ReleasedBy is the last broker that ended durable acks. It is only valid if IsReleased.
	ReleasedBy int32
	// released and resumed count how often durable acks have ended, and have begun again afterwards.
	released, resumed int64
}

// IsReleased reports whether a leader may have acknowledged records without durable acks since the last recovery.
func (h History) IsReleased() bool { return h.released > h.resumed }

// Check returns an error that wraps wal.ErrStaleLeader if there is a claim after c.
func (h History) Check(c Claim) error {
	if n := len(h.Claims); n > 0 && h.Claims[n-1].compare(c) > 0 {
		return fmt.Errorf("%w: broker %d has claimed the partition in leader epoch %d",
			wal.ErrStaleLeader, h.Claims[n-1].Broker, h.Claims[n-1].LeaderEpoch)
	}
	return nil
}

func (b Broker) partitionDir(p Partition) string {
	return path.Join(b.Cluster, "partitions", p.String())
}

// History lists the directory of a partition.
func (b Broker) History(ctx context.Context, p Partition) (History, error) {
	h := History{Accepted: -1}
	for object, err := range b.Zones.List(ctx, b.partitionDir(p)) {
		if err != nil {
			return History{}, fmt.Errorf("list the claims of partition %s: %w", p, err)
		}
		var c Claim
		var count int64
		name := path.Base(object.Name)
		n, _ := fmt.Sscanf(name, claimFormat, &c.LeaderEpoch, &c.Broker, &c.BrokerEpoch, &c.HighWatermark)
		if n == 4 {
			h.Claims = append(h.Claims, c)
		} else if n, _ = fmt.Sscanf(name, acceptedFormat, &c.LeaderEpoch, &c.HighWatermark); n == 2 &&
			cmp.Or(cmp.Compare(c.LeaderEpoch, h.Accepted), cmp.Compare(c.HighWatermark, h.Committed)) > 0 {
			h.Accepted, h.Committed = c.LeaderEpoch, c.HighWatermark
		} else if n, _ = fmt.Sscanf(name, releasedFormat, &count, &c.Broker); n == 2 && count > h.released {
			h.released, h.ReleasedBy = count, c.Broker
		} else if n, _ = fmt.Sscanf(name, resumedFormat, &count); n == 1 {
			h.resumed = max(h.resumed, count)
		}
	}
	slices.SortFunc(h.Claims, Claim.compare)
	return h, nil
}

// Claim writes the local broker's claims, fences all earlier claimants, and returns each partition's history. For a
// claim that passes [History.Check], every upload acknowledged to an earlier leader is now durable, and no later one
// will be acknowledged. It is idempotent, and returns an *Error if another host has taken over the broker.
func (g *Guard) Claim(ctx context.Context, claims map[Partition]Claim) (map[Partition]History, error) {
	restore, err := g.last(ctx, g.Zones, restoreKind)
	if err != nil {
		return nil, err
	}
	for _, own := range claims {
		if own.BrokerEpoch < restore {
			return nil, g.fencedError(ctx, own.BrokerEpoch, g.markerName(restore, restoreKind))
		}
		g.mu.Lock()
		g.brokerEpoch = max(g.brokerEpoch, own.BrokerEpoch)
		g.mu.Unlock()
	}
	histories, earlier := map[Partition]History{}, map[int32]bool{}
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(Concurrency)
	for p, own := range claims {
		group.Go(func() error {
			if err := mark(groupCtx, g.Zones, path.Join(g.partitionDir(p), own.name()), g.owner); err != nil {
				return err
			}
			h, err := g.History(groupCtx, p)
			if err == nil {
				err = g.checkHost(groupCtx, p, h, own.BrokerEpoch)
			}
			g.mu.Lock()
			defer g.mu.Unlock()
			histories[p] = h
			for _, c := range h.Claims {
				// The agent itself stops the uploads of its earlier leader epochs.
				if c.compare(own) < 0 && (c.Broker != own.Broker || c.BrokerEpoch != own.BrokerEpoch) {
					earlier[c.Broker] = true
				}
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	for id := range earlier {
		if err := (Broker{Zones: g.Zones, Cluster: g.Cluster, ID: id}).notify(ctx); err != nil {
			return nil, fmt.Errorf("fence broker %d: %w", id, err)
		}
	}
	return histories, nil
}

// checkHost returns an *Error if another host has made a claim with this broker's ID and a later broker epoch.
func (g *Guard) checkHost(ctx context.Context, p Partition, h History, epoch int64) error {
	g.mu.Lock()
	local := max(epoch, g.brokerEpoch)
	g.mu.Unlock()
	for _, c := range h.Claims {
		if c.Broker == g.ID && c.BrokerEpoch > local {
			return g.fencedError(ctx, epoch, path.Join(g.partitionDir(p), c.name()))
		}
	}
	return nil
}

// AcceptLoss records that an operator has given up committed records of a partition in this leader epoch. The remaining
// records below committed stay committed, so that no later recovery takes an accepted gap for the end of the log.
func (g *Guard) AcceptLoss(ctx context.Context, p Partition, leaderEpoch int32, committed int64) error {
	name := fmt.Sprintf(acceptedFormat, leaderEpoch, committed)
	return mark(ctx, g.Zones, path.Join(g.partitionDir(p), name), g.owner)
}

// Release records that the local broker ends a partition's durable acks. h is the result of its last claim.
func (g *Guard) Release(ctx context.Context, p Partition, h History) error {
	name := fmt.Sprintf(releasedFormat, max(h.released, h.resumed)+1, g.ID)
	return mark(ctx, g.Zones, path.Join(g.partitionDir(p), name), g.owner)
}

// Resume records that a released partition has durable acks again. h is the result of the local broker's last claim.
func (g *Guard) Resume(ctx context.Context, p Partition, h History) error {
	return mark(ctx, g.Zones, path.Join(g.partitionDir(p), fmt.Sprintf(resumedFormat, h.released)), g.owner)
}
