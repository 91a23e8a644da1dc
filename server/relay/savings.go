package relay

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/protobuf/proto"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/cost"
)

const (
	month = cost.Month
	// The savings rate is measured over a sliding window of one minute.
	savingsStep, savingsSteps = 10 * time.Second, 6
)

// savings holds the usage samples of the last minute.
type savings struct {
	dollars *prometheus.GaugeVec // has no value if a price is unknown

	mu      sync.Mutex
	samples []usageSample
}

// usageSample is the cumulative billable usage since startup. Avoided cross-AZ bytes count as negative usage.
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
	hours := max(now.at.Sub(oldest.at), time.Second).Hours()
	return (prices.Dollars(oldest.usage) - prices.Dollars(now.usage)) / hours
}

func (s *savings) record(now usageSample) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.samples = append(s.samples, now)
	s.samples = s.samples[max(0, len(s.samples)-savingsSteps):]
}

// measureSavings samples the usage and updates the savings metric until ctx is done.
func (r *Relay) measureSavings(ctx context.Context) {
	for tick := time.Tick(savingsStep); ; {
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

func (r *Relay) sampleUsage() usageSample {
	u := usageSample{at: time.Now()}
	u.usage[cost.CrossZone] = -float64(r.traffic.total().avoided())
	for zone := range r.reader.buckets {
		reads := r.stats.readsFrom(zone)
		u.usage[cost.Reads] += float64(reads.requests)
		u.usage[cost.Read] += float64(reads.bytes)
		if zone != r.opts.Zones[0].Name { // Only the first bucket is in this AZ.
			u.usage[cost.BucketCrossZone] += float64(reads.bytes)
		}
	}
	if store := r.store.Load(); store != nil {
		for _, z := range store.Status() {
			u.usage[cost.Writes] += float64(z.Frames)
			u.usage[cost.Written] += float64(z.Bytes)
			u.usage[cost.StoredMonth] += float64(z.Bytes) * r.opts.Policy.Retention.Hours() / month.Hours()
		}
	}
	return u
}

func (r *Relay) savingsStatus() *walbridgev1.RelaySavings {
	s := &walbridgev1.RelaySavings{AvoidedBytes: r.traffic.total().avoided()}
	if crossAZ, ok := r.opts.Prices[cost.CrossZone]; ok && crossAZ.USD == 0 {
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
		s.DollarsPerHour = proto.Float64(r.savings.perHour(r.opts.Prices, r.sampleUsage()))
	}
	return s
}
