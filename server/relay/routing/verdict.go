package routing

import "time"

// provisionalVerdict classifies a connection with few direct samples as blocking. An asynchronous producer on a timer
// looks the same, but does not become faster on the direct route. The zero value is no verdict.
type provisionalVerdict struct {
	// relayedRate is in bytes per second.
	relayedRate float64
	directFor   time.Duration
}

// isDisproved reports whether the connection has not become faster in minHold on the direct route.
func (v provisionalVerdict) isDisproved() bool { return v.directFor >= minHold }

// nextVerdict returns the connection's provisional verdict after a sample with the given rate. An objection or a higher
// rate on the direct route confirms the verdict, which is then no longer tracked.
func (s producerState) nextVerdict(relayed, hasObjection bool, rate float64, interval time.Duration) provisionalVerdict {
	isProvisional := hasObjection && len(s.activeRates) < baselineSamples
	switch v := s.verdict; {
	case isProvisional && s.waitsForSeveralLeaders():
		return provisionalVerdict{relayedRate: s.serial.rate()}
	case isProvisional && s.waiting >= asyncSamples:
		return provisionalVerdict{relayedRate: rate}
	case !relayed && !hasObjection && v.relayedRate > minRateRatio*s.peakDirectRate:
		v.directFor += interval
		return v
	}
	return provisionalVerdict{}
}

// withdrawHold ends the hold and undoes its doubling, if the verdicts on all connections that caused it are disproved.
// Otherwise the restarts in a fleet of asynchronous producers would extend the hold to maxHold.
func (r Route) withdrawHold(producers map[uint64]producerState) Route {
	for _, id := range r.holdCauses {
		if !producers[id].verdict.isDisproved() {
			return r
		}
	}
	if len(r.holdCauses) > 0 {
		r.hold, r.holdLeft, r.holdCauses = r.hold/2, 0, nil
	}
	return r
}
