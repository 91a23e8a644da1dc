package health

import (
	"errors"
	"fmt"
	"iter"
	"maps"
)

// Reason classifies why record bytes cross AZs. The values appear in the status and in metric labels.
//
// To add a cause, declare its Reason and its entry in reasons, and return [Reason.Errorf] or [Reason.Wrap] from the
// failing check. The reason of a leader's rejection reaches the follower.
type Reason string

// Reasons for direct fetches that are not faults.
const (
	Policy   Reason = "policy"
	Disabled Reason = "disabled"
	Fenced   Reason = "fenced"
	CatchUp  Reason = "catch_up"
)

// Reasons for direct fetches that are faults.
const (
	NoAgent          Reason = "no_agent"
	NoRack           Reason = "no_rack"
	IdentityMismatch Reason = "identity_mismatch"
	ZoneMismatch     Reason = "zone_mismatch"
	Incompatible     Reason = "incompatible"
	Authentication   Reason = "authentication"
	Unauthorized     Reason = "unauthorized"
	BrokerRejected   Reason = "broker_rejected"
	ConnectionLimit  Reason = "connection_limit"
	PeerUnreachable  Reason = "peer_unreachable"
	PeerRejected     Reason = "peer_rejected"
	Slow             Reason = "slow"
	NotMoved         Reason = "not_moved"
	InvalidRouting   Reason = "invalid_routing"
	StoreUnavailable Reason = "store_unavailable"
)

type explanation struct {
	isFault bool
	// summary is shown if there is no error message.
	summary, remedy string
}

// reasons also has the values of batchstore.Reason, for records that are sent inline.
var reasons = map[Reason]explanation{
	Policy:   {false, "direct by the leader's policy", ""},
	Disabled: {false, "walbridge.relay.enable is false", "set walbridge.relay.enable=true on the follower"},
	Fenced:   {false, "the broker is fenced", ""},
	CatchUp:  {false, "the follower is catching up", "none: the partitions are relayed once it has caught up"},

	"excluded": {false, "a topic is moving to the direct route", ""},
	"below_min_size": {false, "sent inline: the uploads are too small to save money",
		"raise relay.latency_target on the leader"},

	NoAgent: {true, "the broker's agent is not connected",
		"start that broker with the agent; if it has one, search its log for Walbridge"},
	NoRack: {true, "broker.rack is not set", "set broker.rack on every broker"},
	IdentityMismatch: {true, "a daemon serves another broker or cluster",
		"correct or remove cluster_id and broker_id in that daemon's configuration"},
	ZoneMismatch: {true, "the daemons have different zones", "configure the same zones on every daemon"},
	Incompatible: {true, "the brokers or daemons are incompatible",
		"use one release of Walbridge, one inter-broker security protocol, and metadata.version 3.5 or later"},
	Authentication: {true, "the daemons cannot authenticate each other",
		"correct the secret or certificate that the message names; walbridge doctor checks each host"},
	Unauthorized: {true, "the leader does not authorize its daemon",
		"grant ClusterAction to the daemon's principal, for connections from the leader's own address"},
	BrokerRejected: {true, "the leader rejects its daemon's connections",
		"search the leader's log for rejected connections from its own address"},
	ConnectionLimit: {true, "the leader has reached a connection limit",
		"change the setting that the message names"},
	PeerUnreachable: {true, "the peer's daemon is unreachable",
		"start each unreachable daemon, and allow connections to its relay.listen port from all brokers"},
	PeerRejected: {true, "the peer's daemon rejects the connection", "run walbridge doctor on the peer's host"},
	Slow: {true, "the relay is too slow",
		"check the CPU limits and the logs of both daemons, and run walbridge doctor --measure"},
	NotMoved: {true, "partitions of relayed topics are still fetched directly",
		"search the follower's broker log for Walbridge, and check its CPU load"},
	InvalidRouting: {true, "a routing property is invalid", "correct the broker property"},
	StoreUnavailable: {true, "sent inline: no bucket accepts writes in time",
		"run walbridge doctor on the leader's host to find the bucket error"},

	"store_timeout": {true, "sent inline: bucket writes fail or time out",
		"run walbridge doctor on the leader's host; if the buckets are slow, raise relay.latency_target"},
	"read_failed": {true, "sent inline: the follower cannot read or authenticate the stored records",
		"run walbridge doctor on the follower's host; if its daemon logs failed authentication, audit the bucket's writers"},
	"upload_timeout": {true, "sent inline: the leader's agent does not upload in time",
		"check the leader's log, CPU load and GC pauses"},
	"buffer_full": {true, "sent inline: a daemon has reached its memory limit", "raise relay.buffer_size on both"},
	"parse_error": {true, "sent inline: the Fetch responses cannot be parsed", "upgrade Walbridge"},
}

// Reasons returns all reasons, in no particular order.
func Reasons() iter.Seq[Reason] { return maps.Keys(reasons) }

// IsFault reports whether the relay should have avoided the traffic.
func (r Reason) IsFault() bool { return reasons[r].isFault }

// Remedy returns the operator's next step, or "" if there is none.
func (r Reason) Remedy() string { return reasons[r].remedy }

// Parse returns the named reason, or otherwise if this release does not know it.
func Parse(name string, otherwise Reason) Reason {
	if _, known := reasons[Reason(name)]; known {
		return Reason(name)
	}
	return otherwise
}

// Errorf is like [fmt.Errorf], and attaches the reason.
func (r Reason) Errorf(format string, args ...any) error {
	return &reasonError{fmt.Errorf(format, args...), r}
}

// Wrap attaches the reason to err, unless err is nil or already has one.
func (r Reason) Wrap(err error) error {
	if err == nil || Of(err, "") != "" {
		return err
	}
	return &reasonError{err, r}
}

// Of returns the reason that is attached to err, or otherwise if there is none.
func Of(err error, otherwise Reason) Reason {
	if attached, ok := errors.AsType[*reasonError](err); ok {
		return attached.reason
	}
	return otherwise
}

type reasonError struct {
	error
	reason Reason
}

func (e *reasonError) Unwrap() error { return e.error }
