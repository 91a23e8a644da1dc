package gc

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/walbridge/walbridge/server/catalog"
	"github.com/walbridge/walbridge/server/incarnation"
)

const (
	// claimsTimeout bounds how long a zone may take to say whose daemon this is, and minutesTimeout how long to list its minutes:
	// a single replica whose log goes back for years has a million. One that takes longer is left out.
	claimsTimeout  = 20 * time.Second
	minutesTimeout = 5 * time.Minute
)

// ErrSuperseded is returned if another daemon serves the broker: only the last one to start may delete.
var ErrSuperseded = errors.New("superseded by a newer daemon for this broker")

// look is what one zone holds of the broker.
type look struct {
	claims  map[uint32]int64 // and their lengths
	minutes []Window
	err     error
	later   bool // it was not looked at now
}

// look looks at all zones at once, and perhaps at the archive. It reads directories only, and no names of objects.
func (s *Collector) look(ctx context.Context, archive bool) []look {
	looks := make([]look, len(s.zones))
	var zones sync.WaitGroup
	for i, z := range s.zones {
		if i >= len(s.opts.Zones) && !archive {
			looks[i].later = true
			continue
		}
		zones.Go(func() {
			l := &looks[i]
			if l.claims, l.err = s.claims(ctx, z); l.err == nil {
				l.minutes, l.err = s.minutes(ctx, z)
			}
			if l.err != nil {
				l.err = fmt.Errorf("zone %s: %w", z.Name, l.err)
			}
		})
	}
	zones.Wait()
	return looks
}

func (s *Collector) claims(ctx context.Context, z *zone) (map[uint32]int64, error) {
	ctx, cancel := context.WithTimeout(ctx, claimsTimeout)
	defer cancel()
	return incarnation.Claims(ctx, z.Bucket, s.opts.ClusterID, s.opts.BrokerID)
}

// minutes returns the minutes that a zone holds. Directories that no daemon made are left alone.
func (s *Collector) minutes(ctx context.Context, z *zone) (all []Window, err error) {
	ctx, cancel := context.WithTimeout(ctx, minutesTimeout)
	defer cancel()
	err = catalog.Walk(ctx, z.Bucket, catalog.Root(s.opts.ClusterID, &s.opts.BrokerID), func(dir catalog.Dir) error {
		if dir.Level == catalog.WindowLevel {
			all = append(all, Window{Incarnation: dir.Incarnation, Time: dir.Window})
		}
		return nil
	})
	if err != nil {
		return nil, err // Discard the partial listing.
	}
	return all, nil
}

// rightful returns nil if no start later than these can have a claim in a quorum of zones. A claim in fewer is of a start
// that failed.
func rightful(looks []look, own []uint32, quorum int) error {
	var silent []error
	later := map[uint32]int{}
	for _, l := range looks {
		if l.err != nil {
			silent = append(silent, l.err)
		}
		for n := range l.claims {
			if n > slices.Max(own) {
				later[n]++
			}
		}
	}
	if len(silent) >= quorum {
		return fmt.Errorf("too few reachable buckets to rule out a newer daemon for this broker: %w", errors.Join(silent...))
	}
	for n, zones := range later {
		if zones+len(silent) >= quorum {
			return fmt.Errorf("%w: found incarnation %d, running %d", ErrSuperseded, n, slices.Max(own))
		}
	}
	return nil
}

// learn finds out what the incarnations of the minutes hold: their claims say it. One that has no claim in any zone may hold
// the only copy of something, as one whose claim does not say.
func (s *Collector) learn(ctx context.Context, looks []look, minutes iter.Seq[Window]) {
	asked := map[uint32]bool{}
	for m := range minutes {
		if s.kinds[m.Incarnation] == "" && !asked[m.Incarnation] {
			s.kinds[m.Incarnation] = s.kind(ctx, looks, m.Incarnation)
			asked[m.Incarnation] = true
		}
	}
}

// kind returns "" if it cannot be known now. An earlier start that failed may have left a claim of the same number in a zone,
// so what any claim calls a single replica's is treated as that.
func (s *Collector) kind(ctx context.Context, looks []look, number uint32) incarnation.Kind {
	replicated, silent, unread := false, false, false
	for i, l := range looks {
		silent = silent || l.err != nil
		length := l.claims[number]
		if length == 0 {
			continue
		}
		owner, err := incarnation.Read(ctx, s.zones[i].Bucket, s.opts.ClusterID, s.opts.BrokerID, number, length)
		switch {
		case err != nil:
			unread = true
		case owner.Kind != incarnation.Replicated:
			return incarnation.Unreplicated
		default:
			replicated = true
		}
	}
	switch {
	case unread || silent && !replicated:
		return ""
	case replicated:
		return incarnation.Replicated
	}
	return incarnation.Unreplicated
}

// spent returns the claims in a zone that are older than first and of which no zone has anything else left. That is known
// only if every zone has answered.
func spent(l look, all []look, first uint32) (claims []uint32) {
	left := map[uint32]bool{}
	for _, other := range all {
		if other.err != nil || other.later {
			return nil
		}
		for _, m := range other.minutes {
			left[m.Incarnation] = true
		}
	}
	for n := range l.claims {
		if n < first && !left[n] {
			claims = append(claims, n)
		}
	}
	return claims
}
