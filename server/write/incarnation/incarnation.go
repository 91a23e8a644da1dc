// Package incarnation assigns increasing numbers, called incarnations, to the successive daemon processes of a broker. The
// number is part of every object name, so two daemons with the same broker ID never write the same object.
//
// A daemon reserves a number by creating a small object, the claim, in a quorum of buckets. The number is derived from
// the clock, so numbers keep increasing even if the buckets are emptied.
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

// Relay is the incarnation of all the relay's objects. It has no claim, and [Claim] never returns it, so the relay can write
// without a quorum. The random part of an object's name keeps the objects of different processes apart.
const Relay uint32 = 0

// maxAttempts limits the numbers that Claim tries after collisions with concurrent or interrupted claims.
const maxAttempts = 100

// epoch is the time from which incarnation numbers count seconds.
var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// maxClockNumber is the highest number that is derived from the clock, in the year 2153. The numbers above it are a plain
// counter, so that a clock far in the future cannot use up all numbers.
const maxClockNumber = math.MaxUint32 - 1<<28

// Owner is the content of a claim. It is only informational.
type Owner struct {
	Host    string `json:"host"`
	PID     int    `json:"pid"`
	Version string `json:"version"`
	Started string `json:"started"`
}

// Self returns the Owner for this process.
func Self(version string) Owner {
	host, err := os.Hostname()
	if err != nil {
		host = "unknown"
	}
	started := time.Now().UTC().Format(time.RFC3339)
	return Owner{Host: host, PID: os.Getpid(), Version: version, Started: started}
}

// Claim durably claims the broker's next number with a create-if-absent write. A number whose write has an unknown
// outcome is never used.
func Claim(ctx context.Context, b backends.Bucket, cluster string, broker int32, owner Owner) (uint32, error) {
	claims, err := Claims(ctx, b, cluster, broker)
	if err != nil {
		return 0, err
	}
	var highest uint32
	for number := range claims {
		highest = max(highest, number)
	}
	body, err := json.Marshal(owner)
	if err != nil {
		return 0, err
	}
	for range maxAttempts {
		if highest == math.MaxUint32 {
			return 0, fmt.Errorf("claim incarnation of broker %d: all %d numbers are taken",
				broker, uint32(math.MaxUint32))
		}
		highest = nextNumber(highest, time.Now())
		err = writeClaim(ctx, b, ClaimName(cluster, broker, highest), body)
		if err == nil {
			return highest, nil
		}
		if !errors.Is(err, backends.ErrExists) {
			break
		}
	}
	return 0, fmt.Errorf("claim incarnation %d of broker %d: %w", highest, broker, err)
}

// nextNumber returns the number to claim, given the highest number that is taken. The result is derived from the clock,
// or is highest+1 if the clock is behind or out of range.
func nextNumber(highest uint32, now time.Time) uint32 {
	seconds := now.Unix() - epoch.Unix()
	if seconds > int64(highest) && seconds <= maxClockNumber {
		return uint32(seconds)
	}
	return highest + 1
}

// writeClaim fails with [backends.ErrExists] if another process has claimed the number.
func writeClaim(ctx context.Context, b backends.Bucket, name string, body []byte) error {
	w, err := b.Create(ctx, name)
	if err != nil {
		return err
	}
	defer func() { _ = w.Close(context.WithoutCancel(ctx)) }() // The claim is durable after the Append.
	return w.Append(ctx, body, backends.Checksum(body))
}
