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
	Policy        Reason = "policy"
	Disabled      Reason = "disabled"
	NoDaemon      Reason = "no_daemon"
	Misconfigured Reason = "misconfigured"
	Slow          Reason = "slow"
)

// The reasons for which a daemon suspends the relay (ADR 38). Its broker then replicates directly, but sends records
// inline until its followers have switched routes.
const (
	NATRoute   Reason = "nat_route"
	RouteCheck Reason = "route_check"
)

// The reasons for sending records inline. CatchUp and ReadFailed also cause direct fetches, and Policy also applies
// while a partition moves to the direct route.
const (
	BelowMinSize     Reason = "below_min_size"
	StoreUnavailable Reason = "store_unavailable"
	UploadTimeout    Reason = "upload_timeout"
	CatchUp          Reason = "catch_up"
	BufferFull       Reason = "buffer_full"
	ReadFailed       Reason = "read_failed"
)

// Inline lists the reasons for sending records inline.
var Inline = []Reason{
	BelowMinSize, StoreUnavailable, UploadTimeout, CatchUp, BufferFull, ReadFailed, Policy, NATRoute, RouteCheck,
}

type explanation struct {
	isFault bool
	// summary is shown if there is no error message. Both status and doctor print the remedy.
	summary, remedy string
}

var reasons = map[Reason]explanation{
	Policy: {false, "direct by the leader's policy", ""},
	Disabled: {false, "the relay is disabled on the follower, or it does not run the agent",
		"load the agent on the follower, and set remote.log.wal.storage.system.enable=true"},
	CatchUp:    {false, "the follower is catching up or switching routes", "none: the partitions are relayed afterwards"},
	RouteCheck: {false, "the daemon is checking its route to the buckets", "none: the check takes a few seconds"},
	BelowMinSize: {false, "sent inline: the uploads are too small to save money",
		"raise relay.latency_target on the leader"},

	NoDaemon: {true, "the broker cannot reach its daemon, or cannot create its storage manager",
		"on that host, start or restart the daemon, or correct the broker property in the message"},
	Misconfigured: {true, "a broker property is missing or invalid", "set or correct the broker property"},
	Slow:          {true, "the relay is too slow", "check the CPU limits and the logs of both daemons, and the buckets' latency"},
	NATRoute: {true, "the host reaches the buckets through a NAT gateway, which costs more than the relay saves",
		"add a gateway endpoint to the route table of that host's subnet; see docs/guides/aws.md"},
	StoreUnavailable: {true, "sent inline: bucket writes fail or time out",
		"resolve the bucket errors on the leader's host; if the buckets are only slow, raise relay.latency_target"},
	ReadFailed: {true, "sent inline: the follower cannot read or authenticate the stored records",
		"check the follower's access to the buckets; if its daemon logs failed authentication, audit the bucket's writers"},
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
