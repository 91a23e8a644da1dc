package rpc

import (
	"context"
	"fmt"
	"time"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/backup/fork"
)

// pinsTTL is how long a report whose pins were accepted permits the snapshots of its broker.
const pinsTTL = 30 * time.Second

// StoreGroups stores a part of a snapshot of the groups, if the daemon would store the broker's pins too. Otherwise the offsets may be
// those of another history.
func (s *Service) StoreGroups(ctx context.Context, r *walbridgev1.StoreGroupsRequest) (*walbridgev1.StoreGroupsResponse, error) {
	if r.GetStartedAtMs() <= 0 || time.UnixMilli(r.GetStartedAtMs()).Year() > 9999 {
		return nil, toStatus(fmt.Errorf("%w: started_at_ms %d: must be between the years 1970 and 9999", errInvalid, r.GetStartedAtMs()))
	}
	backup := s.backup.Load()
	if backup == nil {
		return nil, toStatus(fmt.Errorf("%w for %s", errNotReady, s.waitReason()))
	}
	if !s.agent.hasCurrentPins() || s.broker.Fork.Status().Verdict != fork.Continues {
		return nil, toStatus(fmt.Errorf("%w for the broker's agent to report its retention pins", errNotReady))
	}
	ctx, cancel := context.WithTimeout(ctx, s.opts.CopyTimeout)
	defer cancel()
	if err := backup.GC.WriteGroups(ctx, r.GetStartedAtMs(), int(r.GetPart()), r.GetContent()); err != nil {
		return nil, toStatus(err)
	}
	return &walbridgev1.StoreGroupsResponse{}, nil
}

// hasCurrentPins reports whether the agent's last report is recent, and had pins that the daemon has accepted.
func (a *agentState) hasCurrentPins() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return !a.allPinsAt.IsZero() && time.Since(a.pinsReportedAt) <= pinsTTL
}
