package relay

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/cost"
)

const (
	// savingsStep is the interval between two samples of the usage.
	savingsStep = 10 * time.Second
	// savingsSteps is the number of samples that are kept. They cover the last minute.
	savingsSteps = 6
)

// savings measures the rate at which the relay saves money. The zero value is ready for perHour and record, which are safe
// for concurrent use.
type savings struct {
	// dollars is a vector without labels, so that it can have no value while a price is unknown.
	dollars *prometheus.GaugeVec

	mu sync.Mutex
	// samples is in order of time.
	samples []usageSample
}

// usageSample is the cumulative billable usage since startup. Avoided cross-AZ bytes count as negative usage, so the
// price of the usage falls while the relay saves money.
type usageSample struct {
	at    time.Time
	usage cost.Usage
}

// perHour returns the savings rate since the oldest sample, in dollars per hour.
func (s *savings) perHour(prices cost.Prices, now usageSample) float64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.samples) == 0 {
		return 0
	}
	oldest := s.samples[0]
	savedDollars := prices.Dollars(oldest.usage) - prices.Dollars(now.usage)
	elapsed := max(now.at.Sub(oldest.at), time.Second) // The minimum avoids a division by zero.
	return savedDollars / elapsed.Hours()
}

// record adds a sample, and drops the oldest beyond savingsSteps.
func (s *savings) record(now usageSample) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.samples = append(s.samples, now)
	if len(s.samples) > savingsSteps {
		s.samples = s.samples[1:]
	}
}

// measureSavings samples the usage and updates the savings metric until ctx is done.
func (r *Relay) measureSavings(ctx context.Context) {
	tick := time.Tick(savingsStep)
	for {
		now := r.sampleUsage()
		if len(r.opts.Prices.Unknown()) == 0 {
			r.savings.dollars.WithLabelValues().Set(r.savings.perHour(r.opts.Prices, now))
		}
		r.savings.record(now)
		select {
		case <-tick:
		case <-ctx.Done():
			return
		}
	}
}

// sampleUsage returns this daemon's usage: the bytes that it has avoided and written as a leader, and its reads as a
// follower.
func (r *Relay) sampleUsage() usageSample {
	var usage cost.Usage
	usage[cost.CrossZone] = -float64(r.traffic.total().avoided())
	for i, zone := range r.opts.Zones {
		reads := r.stats.readsFrom(zone.Name)
		usage[cost.Reads] += float64(reads.requests)
		usage[cost.Read] += float64(reads.bytes)
		if i > 0 { // Only the first bucket is in this AZ.
			usage[cost.BucketCrossZone] += float64(reads.bytes)
		}
	}
	store := r.store.Load()
	if store != nil {
		monthsStored := r.opts.Policy.Retention.Hours() / cost.Month.Hours()
		for _, zone := range store.Status() {
			usage[cost.Writes] += float64(zone.Frames)
			usage[cost.Written] += float64(zone.Bytes)
			usage[cost.StoredMonth] += float64(zone.Bytes) * monthsStored
		}
	}
	return usageSample{at: time.Now(), usage: usage}
}

// savingsStatus returns the avoided bytes, and their net value if all prices are known.
func (r *Relay) savingsStatus() *walbridgev1.RelaySavings {
	s := &walbridgev1.RelaySavings{AvoidedBytes: r.traffic.total().avoided()}
	crossAZ, isKnown := r.opts.Prices[cost.CrossZone]
	if isKnown && crossAZ.USD == 0 {
		s.CrossAzFree = true
		return s
	}
	unknown := r.opts.Prices.Unknown()
	for _, item := range unknown {
		s.UnknownPrices = append(s.UnknownPrices, item.String())
	}
	for _, item := range r.opts.Prices.Assumed() {
		s.AssumedPrices = append(s.AssumedPrices, item.String())
	}
	if len(unknown) == 0 {
		s.DollarsPerHour = new(r.savings.perHour(r.opts.Prices, r.sampleUsage()))
	}
	return s
}
