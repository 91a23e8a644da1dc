package health

import (
	"iter"
	"maps"
)

// Reason classifies why record bytes cross AZs. The values appear in the status, in metric labels, and in the messages
// of the agents.
type Reason string

// The reasons for direct fetches. The table of explanations below describes each reason.
const (
	Policy        Reason = "policy"
	Disabled      Reason = "disabled"
	NoDaemon      Reason = "no_daemon"
	Misconfigured Reason = "misconfigured"
	Slow          Reason = "slow"
)

// The reasons for which a daemon suspends the relay. Its broker then replicates directly, but sends records
// inline until its followers have switched routes.
const (
	NATRoute   Reason = "nat_route"
	RouteCheck Reason = "route_check"
)

// The reasons for sending records inline. CatchUp and ReadFailed can also cause direct fetches.
const (
	BelowMinSize     Reason = "below_min_size"
	StoreUnavailable Reason = "store_unavailable"
	UploadTimeout    Reason = "upload_timeout"
	CatchUp          Reason = "catch_up"
	BufferFull       Reason = "buffer_full"
	ReadFailed       Reason = "read_failed"
)

// Inline lists the reasons for sending records inline. Policy applies while a partition moves to the direct route.
var Inline = []Reason{
	BelowMinSize, StoreUnavailable, UploadTimeout, CatchUp, BufferFull, ReadFailed, Policy, NATRoute, RouteCheck,
}

// explanation describes a Reason to an operator.
type explanation struct {
	// isFault is set if the relay should have avoided the traffic.
	isFault bool
	// summary is shown if a cause has no error message.
	summary string
	// remedy is the operator's next step. Both status and doctor print it.
	remedy string
}

var reasons = map[Reason]explanation{
	Policy: {
		summary: "topics that are not selected, or await a leader change",
	},
	Disabled: {
		summary: "the relay is disabled on the follower, or it does not run the agent",
		remedy:  "load the agent on the follower, and set remote.log.wal.storage.system.enable=true",
	},
	CatchUp: {
		summary: "the follower is catching up or switching routes",
		remedy:  "none: the partitions are relayed afterwards",
	},
	RouteCheck: {
		summary: "the daemon is checking its route to the buckets",
		remedy:  "none: the check takes a few seconds",
	},
	BelowMinSize: {
		summary: "sent inline: at this volume, bucket requests and pointers would cost more than sending the records",
		remedy:  "relay more topics, or raise relay.latency_target; docs/guides/relay.md has the minimum rate",
	},
	NoDaemon: {
		isFault: true,
		summary: "the broker cannot reach its daemon, or cannot create its storage manager",
		remedy: "on that host, start or restart the daemon, add the broker's user to the socket's group if permission is denied, " +
			"or correct the broker property in the message",
	},
	Misconfigured: {
		isFault: true,
		summary: "a broker property is missing or invalid",
		remedy:  "set or correct the broker property",
	},
	Slow: {
		isFault: true,
		summary: "the relay is too slow",
		remedy:  "check the CPU limits and the logs of both daemons, and the buckets' latency",
	},
	NATRoute: {
		isFault: true,
		summary: "the host reaches the buckets through a NAT gateway, which costs more than the relay saves",
		remedy:  "add a gateway endpoint to the route table of that host's subnet; see docs/guides/aws.md",
	},
	StoreUnavailable: {
		isFault: true,
		summary: "sent inline: bucket writes fail or time out",
		remedy:  "resolve the bucket errors on the leader's host; if they are timeouts, check that host's CPU load, or raise relay.latency_target",
	},
	ReadFailed: {
		isFault: true,
		summary: "sent inline: the follower cannot read or authenticate the stored records",
		remedy:  "check the follower's access to the buckets; if its daemon logs failed authentication, audit the bucket's writers",
	},
	UploadTimeout: {
		isFault: true,
		summary: "sent inline: the leader's uploads do not complete in time",
		remedy:  "check the leader's log, CPU load and GC pauses, and its daemon's CPU limit",
	},
	BufferFull: {
		isFault: true,
		summary: "sent inline: the leader's daemon has reached its memory limit",
		remedy:  "raise relay.buffer_size",
	},
}

// Reasons returns all reasons, in no particular order.
func Reasons() iter.Seq[Reason] { return maps.Keys(reasons) }

// IsFault reports whether the relay should have avoided the traffic.
func (r Reason) IsFault() bool { return reasons[r].isFault }

// IsCooldown reports whether a follower with this reason fetches directly only for a cooldown period, and then tries the
// relay again.
func (r Reason) IsCooldown() bool { return r == Slow || r == ReadFailed }

// Summary describes the reason in a few words.
func (r Reason) Summary() string { return reasons[r].summary }

// Remedy returns the operator's next step, or "" if there is none.
func (r Reason) Remedy() string { return reasons[r].remedy }

// Parse returns the reason with the given name. An agent of a later release may send an unknown name, for which Parse
// returns ifUnknown.
func Parse(name string, ifUnknown Reason) Reason {
	_, isKnown := reasons[Reason(name)]
	if isKnown {
		return Reason(name)
	}
	return ifUnknown
}
