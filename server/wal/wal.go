// Package wal defines the errors that the RF=1 features, in the rf1 subtree, share with the rest of the server.
package wal

import "errors"

var (
	// ErrFenced means that another host runs the broker. The daemon must stop.
	ErrFenced = errors.New("the broker was restored on another host")
	// ErrStaleLeader means that a later leader has claimed the partition.
	ErrStaleLeader = errors.New("the leader epoch is fenced")
)
