package rpc

import (
	"fmt"
	"time"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/frame"
)

// RetentionPins is what the broker's agent said last of the objects that may hold the only copy of something. Objects are compared
// by incarnation and minute.
type RetentionPins struct {
	// First is the first object that the agent remembers, nil if it remembers all. What is older was stored from disks that
	// the broker no longer has, and only an operator may delete it.
	First *frame.ObjectID
	// Oldest is the first object that the agent needs, nil if it needs none. All later ones are needed, too.
	Oldest *frame.ObjectID
	// AsOf is when the report before it came. The agent may know nothing of a frame that was stored later, and it may never
	// report again, so the object of such a frame is needed whatever the agent says.
	AsOf time.Time
}

// RetentionPins returns nil until the agent has said what it needs. What it said stays in force until it says something else.
func (s *Service) RetentionPins() *RetentionPins {
	s.agent.mu.Lock()
	defer s.agent.mu.Unlock()
	return s.agent.needed
}

// parseNeeded returns nil if the agent does not say what it needs.
func (s *Service) parseNeeded(n *walbridgev1.RetentionPins) (*RetentionPins, error) {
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
	if x.Object.Broker != s.opts.BrokerID {
		return nil, fmt.Errorf("%w: %s belongs to broker %d, this daemon serves broker %d", errInvalid, field,
			x.Object.Broker, s.opts.BrokerID)
	}
	return &x.Object, nil
}
