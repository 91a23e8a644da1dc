package health

import (
	"iter"
	"maps"
)

// Reason classifies why record bytes cross AZs. The values appear in the status, in metric labels, and in the messages
// of the agents.
type Reason string

// The reasons for direct fetches.
const (
	Policy         Reason = "policy"
	Disabled       Reason = "disabled"
	NoAgent        Reason = "no_agent"
	NoDaemon       Reason = "no_daemon"
	NoRack         Reason = "no_rack"
	Slow           Reason = "slow"
	NotMoved       Reason = "not_moved"
	InvalidRouting Reason = "invalid_routing"
)

// The reasons for sending records inline. CatchUp and ReadFailed also cause direct fetches, and Policy also applies
// while a partition moves to the direct route.
const (
	BelowMinSize     Reason = "below_min_size"
	StoreTimeout     Reason = "store_timeout"
	StoreUnavailable Reason = "store_unavailable"
	UploadTimeout    Reason = "upload_timeout"
	CatchUp          Reason = "catch_up"
	Protected        Reason = "protected"
	BufferFull       Reason = "buffer_full"
	ReadFailed       Reason = "read_failed"
)

// Inline lists the reasons for sending records inline.
var Inline = []Reason{
	BelowMinSize, StoreTimeout, StoreUnavailable, UploadTimeout, CatchUp, Protected, BufferFull, ReadFailed, Policy,
}

type explanation struct {
	isFault bool
	// summary is shown if there is no error message.
	summary, remedy string
}

var reasons = map[Reason]explanation{
	Policy:   {false, "direct by the leader's policy", ""},
	Disabled: {false, "walbridge.relay.enable is false", "set walbridge.relay.enable=true on the follower"},
	CatchUp:  {false, "the follower is catching up", "none: the partitions are relayed once it has caught up"},
	Protected: {false, "sent inline: a latency-bound or new producer waits for these records",
		"tune the latency-bound producers, and select their topics"},
	BelowMinSize: {false, "sent inline: the uploads are too small to save money",
		"raise relay.latency_target on the leader"},

	NoAgent: {true, "the broker does not run the agent",
		"start that broker with the agent; if it has one, search its log for Walbridge"},
	NoDaemon: {true, "the broker cannot reach its daemon, or cannot create its storage manager",
		"run walbridge doctor on that host; start or restart its daemon, or correct the broker property in the message"},
	NoRack: {true, "broker.rack is not set", "set broker.rack on every broker"},
	Slow: {true, "the relay is too slow",
		"check the CPU limits and the logs of both daemons, and run walbridge doctor --measure"},
	NotMoved: {true, "partitions of relayed topics are still fetched directly",
		"search the follower's broker log for Walbridge, and check its CPU load"},
	InvalidRouting: {true, "a routing property is invalid", "correct the broker property"},
	StoreUnavailable: {true, "sent inline: no bucket accepts writes in time",
		"run walbridge doctor on the leader's host to find the bucket error"},
	StoreTimeout: {true, "sent inline: bucket writes fail or time out",
		"run walbridge doctor on the leader's host; if the buckets are slow, raise relay.latency_target"},
	ReadFailed: {true, "sent inline: the follower cannot read or authenticate the stored records",
		"run walbridge doctor on the follower's host; if its daemon logs failed authentication, audit the bucket's writers"},
	UploadTimeout: {true, "sent inline: the leader's uploads do not complete in time",
		"check the leader's log, CPU load and GC pauses, and its daemon's CPU limit"},
	BufferFull: {true, "sent inline: the leader's daemon has reached its memory limit", "raise relay.buffer_size"},
}

// Reasons returns all reasons, in no particular order.
func Reasons() iter.Seq[Reason] { return maps.Keys(reasons) }

// IsFault reports whether the relay should have avoided the traffic.
func (r Reason) IsFault() bool { return reasons[r].isFault }

// IsCooldown reports whether a follower that gives this reason will try the relay again by itself.
func (r Reason) IsCooldown() bool { return r == Slow || r == ReadFailed }

// Summary describes the reason in a few words.
func (r Reason) Summary() string { return reasons[r].summary }

// Remedy returns the operator's next step, or "" if there is none.
func (r Reason) Remedy() string { return reasons[r].remedy }

// Parse returns the named reason, or otherwise if this release does not know it.
func Parse(name string, otherwise Reason) Reason {
	if _, known := reasons[Reason(name)]; known {
		return Reason(name)
	}
	return otherwise
}
