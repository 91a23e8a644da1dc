package rpc

import (
	"fmt"
	"time"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/frame"
)

// RetentionPins is the agent's latest report of the RF=1 objects that GC must retain. Objects are compared by
// incarnation and window.
type RetentionPins struct {
	// First is the first object covered by the agent's checkpoint, or nil if it covers all. Older objects came from
	// disks that the broker no longer has, and only an operator may delete them.
	First *frame.ObjectID
	// Oldest is the oldest pinned object, or nil if there is none. All later objects are pinned, too.
	Oldest *frame.ObjectID
	// AsOf is the arrival time of the preceding report. The pins may not reflect later frames, so those are always
	// retained.
	AsOf time.Time
}

// RetentionPins returns the latest pins, which never expire, or nil if they are not known yet.
func (s *Service) RetentionPins() *RetentionPins {
	s.agent.mu.Lock()
	defer s.agent.mu.Unlock()
	return s.agent.pins
}

// parsePins returns nil if the report has no pins.
func (s *Service) parsePins(n *walbridgev1.RetentionPins) (*RetentionPins, error) {
	if n == nil {
		return nil, nil
	}
	first, err := s.parseObject("first_extent", n.GetFirstExtent())
	if err != nil {
		return nil, err
	}
	oldest, err := s.parseObject("oldest_extent", n.GetOldestExtent())
	if err != nil {
		return nil, err
	}
	return &RetentionPins{First: first, Oldest: oldest}, nil
}

func (s *Service) parseObject(field string, extent []byte) (*frame.ObjectID, error) {
	if len(extent) == 0 {
		return nil, nil
	}
	x, err := frame.ParseExtent(extent)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", errInvalid, field, err)
	}
	if x.Object.Broker != s.Identity().BrokerID {
		return nil, fmt.Errorf("%w: %s belongs to broker %d, this daemon serves broker %d", errInvalid, field,
			x.Object.Broker, s.Identity().BrokerID)
	}
	return &x.Object, nil
}
