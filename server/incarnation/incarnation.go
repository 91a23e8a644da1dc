// Package incarnation gives every start of a daemon its own number, higher than those of all earlier starts for the
// same broker. The number is part of the name of every object that the daemon writes, so two daemons that claim to be
// the same broker never write the same name.
//
// A number is claimed in a quorum of zones. It also follows the clock, so that numbers keep growing after the zones
// were emptied and no earlier claim is left.
package incarnation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"time"

	"github.com/walbridge/walbridge/backends"
)

// attempts limits how often Claim tries the next number. Each failure means that another start has taken it, or that an
// earlier one was interrupted.
const attempts = 100

// Numbers from the clock are seconds since epoch, and end in 2153. After that, numbers are counted.
var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

const maxClock = math.MaxUint32 - 1<<28

// Kind says what is stored under a number. It decides what may be deleted when.
type Kind string

const (
	// Replicated is what other replicas have, too: it goes after the retention.
	Replicated Kind = "replicated"
	// Unreplicated may be the only copy of something: it also stays as long as the broker's agent needs it. A claim that does not
	// say its kind is treated as one of this.
	Unreplicated Kind = "single"
)

// Label returns the name of k in metrics and RPCs, which differs from the stored name for RF=1 data.
func (k Kind) Label() string {
	if k == Unreplicated {
		return "unreplicated"
	}
	return string(k)
}

// Owner is what a claim holds: the kind, and for people who took the number.
type Owner struct {
	Kind    Kind   `json:"kind,omitempty"`
	Host    string `json:"host"`
	PID     int    `json:"pid"`
	Version string `json:"version"`
	Started string `json:"started"`
}

// Self returns what this process puts into a claim, but for the kind.
func Self(version string) Owner {
	host, err := os.Hostname()
	if err != nil {
		host = "unknown"
	}
	return Owner{Host: host, PID: os.Getpid(), Version: version, Started: time.Now().UTC().Format(time.RFC3339)}
}

// Claim takes the next number of the broker by creating an object in a quorum of zones that must not exist yet. The
// claim is durable when Claim returns. If the outcome is unknown, the number is skipped, never used.
func Claim(ctx context.Context, b backends.Bucket, cluster string, broker int32, owner Owner) (uint32, error) {
	claims, err := Claims(ctx, b, cluster, broker)
	if err != nil {
		return 0, err
	}
	var taken uint32 // the highest number taken
	for n := range claims {
		taken = max(taken, n)
	}
	body, err := json.Marshal(owner)
	if err != nil {
		return 0, err
	}
	for range attempts {
		if taken == math.MaxUint32 {
			return 0, fmt.Errorf("claim incarnation of broker %d: all %d numbers are taken", broker, uint32(math.MaxUint32))
		}
		taken = after(taken, time.Now())
		err = create(ctx, b, ClaimName(cluster, broker, taken), body)
		if err == nil {
			return taken, nil
		}
		if !errors.Is(err, backends.ErrExists) {
			break
		}
	}
	return 0, fmt.Errorf("claim incarnation %d of broker %d: %w", taken, broker, err)
}

// after returns the number to claim, given the highest one taken: the clock's, or the next one if the clock is behind
// or out of range.
func after(taken uint32, now time.Time) uint32 {
	if seconds := now.Unix() - epoch.Unix(); seconds > int64(taken) && seconds <= maxClock {
		return uint32(seconds)
	}
	return taken + 1
}

func create(ctx context.Context, b backends.Bucket, name string, body []byte) error {
	w, err := b.Create(ctx, name)
	if err != nil {
		return err
	}
	defer func() { _ = w.Close(context.WithoutCancel(ctx)) }() // The claim is durable after the Append.
	return w.Append(ctx, body, backends.Checksum(body))
}
