package gc_test

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/recovery/erase"
)

// This file has the erasures of TestRandomLifetimes. They run beside the daemons, which know nothing of them.

// erasure is one run of the command.
type erasure struct {
	h    *history
	name string
	// covered has the copies that Kafka had deleted at the request. hasAsked is set from then on.
	covered  []*storedCopy
	hasAsked bool
	hasEnded bool
	err      error
}

func (*erasure) Requested(erase.Topic)          {}
func (*erasure) Disagreed(error, time.Time)     {}
func (*erasure) Searched(erase.Round)           {}
func (*erasure) Pausing(erase.Round, time.Time) {}

// eraseTopic erases a topic that may have been deleted. The command may be interrupted, and may fail during a fault.
func (e event) eraseTopic() {
	e.startErasure(pick(e.history, e.topics...).name, pick(e.history, 20*time.Minute, 5*time.Hour, 5*time.Hour))
}

func (h *history) startErasure(name string, timeout time.Duration) *erasure {
	h.note("an erasure of %s", name)
	command := &process{host: &host{}}
	command.ctx, command.kill = context.WithTimeout(h.t.Context(), timeout)
	h.commands = append(h.commands, command)
	e := &erasure{h: h, name: name}
	daemonOpts := h.gcOptions(command)
	eraser, err := erase.New(erase.Options{
		ClusterID: cluster, Topic: name, Describe: e.describe, Zones: daemonOpts.Zones, Archive: daemonOpts.Archive,
		Pause: erase.MinPause, Observer: e,
	})
	require.NoError(h.t, err)
	h.running.Go(func() { e.end(eraser.Run(command.ctx)) })
	return e
}

func (h *history) interruptErasures() {
	for _, command := range h.commands {
		command.kill()
	}
}

// describe stands for Kafka. Its first success tells the oracle which records may go before their day has passed.
func (e *erasure) describe(context.Context) (described erase.Topic, _ error) {
	e.h.mu.Lock()
	defer e.h.mu.Unlock()
	var partitions []*partition
	for _, t := range e.h.topics {
		if t.name == e.name {
			partitions = append(partitions, t.partitions...)
		}
	}
	for _, p := range partitions {
		if p.topic.isDeleted {
			continue
		}
		if !p.isOnline() {
			return erase.Topic{}, errors.New("a partition has no leader")
		}
		described.ID = p.topic.id
		described.LogStartOffsets = append(described.LogStartOffsets, p.start)
	}
	if e.hasAsked {
		return described, nil
	}
	e.hasAsked = true
	for _, p := range partitions {
		p.erasedBefore = max(p.erasedBefore, p.start)
		if p.topic.isDeleted {
			p.erasedBefore = never
		}
		e.covered = append(e.covered, slices.DeleteFunc(slices.Clone(p.copies), func(c *storedCopy) bool { return !p.isReleased(c) })...)
	}
	return described, nil
}

// end judges a success.
func (e *erasure) end(err error) {
	e.h.mu.Lock()
	defer e.h.mu.Unlock()
	e.h.note("the erasure of %s ends: %v", e.name, err)
	e.hasEnded = true
	e.err = err
	for _, c := range e.covered {
		if err == nil && c.exists() && c.partition.isReleased(c) {
			e.h.t.Errorf("minute %d: the erasure has succeeded, but broker %d has offset %d of %s", e.h.minute, c.broker, c.offset, c.partition)
			return
		}
	}
}

// checkErasures checks that erasures succeed in a cluster without faults.
func (h *history) checkErasures(topics ...*topic) {
	var erasures []*erasure
	for _, t := range topics {
		erasures = append(erasures, h.startErasure(t.name, 5*time.Hour))
	}
	for _, e := range erasures {
		for !e.hasEnded {
			h.run(1)
		}
		require.NoError(h.t, e.err)
		require.NotEmpty(h.t, e.covered)
	}
}
