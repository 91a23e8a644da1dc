package status

import (
	"math"
	"time"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

const (
	// switchingTime is the time that followers and consumers get to change their routes.
	switchingTime = 10 * time.Second
	// settlingTime is how long a change affects the verdict and the rates, which cover ten seconds.
	settlingTime = switchingTime + 10*time.Second
	// savingsSettlingTime is how long a change affects the net savings, which cover one minute.
	savingsSettlingTime = switchingTime + time.Minute
)

// isWithin reports whether there has been a change, and less than the period has passed since.
func isWithin(secondsSinceChange *float64, period time.Duration) bool {
	return secondsSinceChange != nil && *secondsSinceChange < period.Seconds()
}

// addChanges adds a notice for each feature whose latest change is still taking effect.
func (v *statusView) addChanges(r *walbridgev1.RelayStatus) {
	add := func(change string, seconds *float64) {
		if isWithin(seconds, settlingTime) {
			elapsed := math.Floor(*seconds)
			v.add("changing", "%s %.0f s ago, and that is still taking effect; check again in %.0f s",
				change, elapsed, settlingTime.Seconds()-elapsed)
		}
	}
	if r.GetHealth() != nil {
		add("the relay was started, stopped or reconfigured", r.Health.SecondsSinceChange)
	}
	if r.GetClients() != nil {
		add("the replica selector was switched", r.Clients.SecondsSinceChange)
	}
}
