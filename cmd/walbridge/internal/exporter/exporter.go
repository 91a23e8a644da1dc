// Package exporter presents the ledger as Prometheus metrics, with a bounded number of series. It does no I/O.
package exporter

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/ledger"
	"github.com/walbridge/walbridge/server/relay/cost"
)

// These label values stand for the topics and applications without a series of their own, and for unknown zones.
const (
	other       = "(other)"
	unknownZone = "unknown"
)

const (
	// smoothing is the weight of the latest poll in a series' mean. The mean covers about 100 polls.
	smoothing = 0.01
	// replaceFactor is how many times larger than the smallest series some traffic must be to replace it.
	replaceFactor = 2
	// maxReplacedShare limits the series that one poll replaces, because each costs Prometheus memory for hours.
	maxReplacedShare = 0.01
)

var (
	trafficLabels = []string{"direction", "from_zone", "to_zone", "topic", "application", "principal"}

	bytesDesc = prometheus.NewDesc("walbridge_traffic_bytes_total",
		"Bytes of Produce and Fetch requests and their responses, with the estimated headers of TLS and TCP.", trafficLabels, nil)
	dollarsDesc = prometheus.NewDesc("walbridge_traffic_dollars_total",
		"The price of the bytes that crossed zones. It does not include the relay's buckets.", trafficLabels, nil)
	avoidedDesc = prometheus.NewDesc("walbridge_traffic_avoided_dollars_total",
		"The price of the record bytes that the relay and fetching from followers kept from crossing zones.", []string{"direction"}, nil)
	brokersDesc = prometheus.NewDesc("walbridge_exporter_brokers",
		"Brokers by the result of the latest poll: reporting or missing.", []string{"state"}, nil)
)

// Options configure an [Exporter].
type Options struct {
	// MaxSeries limits the series of each traffic metric. The series for the rest, three for each pair of zones, always
	// exist, even if they alone exceed it.
	MaxSeries int
	Network   ledger.Network
	Prices    cost.Prices
}

// labels identifies a series.
type labels struct {
	direction   ledger.Direction
	zones       ledger.ZonePair
	topic       string
	application ledger.Application
}

func (l labels) rest() labels {
	return labels{direction: l.direction, zones: l.zones, topic: other, application: ledger.OtherApplications}
}

func (l labels) isCrossAZ() bool {
	return l.zones.From != l.zones.To && l.zones.From != unknownZone && l.zones.To != unknownZone
}

type series struct {
	bytes float64
	// isScraped is set once a scrape has seen the series, and scrapedBytes is the value that the latest one saw.
	isScraped    bool
	scrapedBytes float64
	// meanBytes is the moving average of its bytes per poll.
	meanBytes float64
}

// Exporter is a [prometheus.Collector]. It is safe for concurrent use.
//
// Its counters only grow by the traffic of one poll. Prometheus ignores the first value of a series, so a new series stays
// at zero until it has been scraped, and its traffic counts as the rest meanwhile. An evicted series simply ends.
type Exporter struct {
	options Options

	mu           sync.Mutex
	named, rests map[labels]*series
	avoidedBytes map[ledger.Direction]float64
	// reporting and missing count the brokers of the latest poll.
	reporting, missing int
}

// New returns an exporter without any traffic.
func New(options Options) *Exporter {
	return &Exporter{
		options: options, named: map[labels]*series{}, rests: map[labels]*series{}, avoidedBytes: map[ledger.Direction]float64{},
	}
}

// Poll is the result of querying all agents once.
type Poll struct {
	ledger.Interval
	// Zones has those of the brokers, so that their series exist before they have traffic.
	Zones []string
	// Reporting and Missing count the brokers that did and did not return an account.
	Reporting, Missing int
}

// Add counts the traffic of a poll.
func (e *Exporter) Add(p Poll) {
	traffic := ledger.Traffic{}
	for _, usage := range p.Brokers {
		for key, c := range usage.Traffic {
			traffic.Add(key, c)
		}
	}
	amounts := e.bytesByLabels(traffic)

	e.mu.Lock()
	defer e.mu.Unlock()
	e.reporting = p.Reporting
	e.missing = p.Missing
	e.createRests(p.Zones)
	for key, c := range traffic {
		e.avoidedBytes[key.Direction] += c.Avoided(key.Direction)
	}
	for l, s := range e.named {
		s.meanBytes += smoothing * (amounts[l] - s.meanBytes)
	}
	for l, bytes := range amounts {
		s := e.named[l]
		if s == nil || !s.isScraped {
			s = e.rest(l)
		}
		s.bytes += bytes
	}
	e.admit(amounts)
}

// bytesByLabels charges replication to the producers. Traffic within a zone is free, so it counts as the rest.
func (e *Exporter) bytesByLabels(traffic ledger.Traffic) map[labels]float64 {
	shares := traffic.ProducerShares()
	amounts := map[labels]float64{}
	for key, c := range traffic {
		zones := ledger.ZonePair{From: cmp.Or(key.Zones().From, unknownZone), To: cmp.Or(key.Zones().To, unknownZone)}
		for application, share := range shares.Payers(key) {
			l := labels{key.Direction, zones, cmp.Or(key.Topic, other), application}
			if !key.IsUnknown() && !key.IsCrossAZ() {
				l = l.rest()
			}
			amounts[l] += share * e.options.Network.WireBytes(c)
		}
	}
	return amounts
}

func (e *Exporter) createRests(zones []string) {
	zones = append(slices.Clone(zones), unknownZone)
	for _, direction := range ledger.Directions {
		for _, from := range zones {
			for _, to := range zones {
				e.rest(labels{direction: direction, zones: ledger.ZonePair{From: from, To: to}})
			}
		}
	}
}

// rest returns the series for the rest of a direction and pair of zones.
func (e *Exporter) rest(l labels) *series {
	if e.rests[l.rest()] == nil {
		e.rests[l.rest()] = &series{}
	}
	return e.rests[l.rest()]
}

// admit creates series for the largest traffic that has none, in place of the smallest series if necessary.
func (e *Exporter) admit(amounts map[labels]float64) {
	candidates := slices.DeleteFunc(slices.Collect(maps.Keys(amounts)), func(l labels) bool {
		return e.named[l] != nil || l == l.rest() || amounts[l] == 0
	})
	slices.SortFunc(candidates, func(a, b labels) int { return cmp.Compare(amounts[b], amounts[a]) })
	smallestFirst := slices.SortedFunc(maps.Keys(e.named), func(a, b labels) int {
		return cmp.Compare(e.named[a].meanBytes, e.named[b].meanBytes)
	})
	capacity := max(0, e.options.MaxSeries-len(e.rests))
	for len(e.named) > capacity { // A new zone has added series for the rest.
		e.evict(smallestFirst[0])
		smallestFirst = smallestFirst[1:]
	}
	replaceable := smallestFirst[:min(len(smallestFirst), 1+int(maxReplacedShare*float64(capacity)))]
	for _, l := range candidates {
		if len(e.named) == capacity {
			if len(replaceable) == 0 || amounts[l] <= replaceFactor*e.named[replaceable[0]].meanBytes {
				return
			}
			e.evict(replaceable[0])
			replaceable = replaceable[1:]
		}
		e.named[l] = &series{meanBytes: amounts[l]}
	}
}

// evict ends a series. The bytes that no scrape has seen go to the rest.
func (e *Exporter) evict(l labels) {
	e.rest(l).bytes += e.named[l].bytes - e.named[l].scrapedBytes
	delete(e.named, l)
}

// Describe implements [prometheus.Collector].
func (*Exporter) Describe(ch chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{bytesDesc, dollarsDesc, avoidedDesc, brokersDesc} {
		ch <- desc
	}
}

// Collect implements [prometheus.Collector].
func (e *Exporter) Collect(ch chan<- prometheus.Metric) {
	e.mu.Lock()
	defer e.mu.Unlock()
	dollars := func(bytes float64) float64 { return e.options.Prices.Dollars(cost.Usage{cost.CrossZone: bytes}) }
	for _, all := range []map[labels]*series{e.named, e.rests} {
		for l, s := range all {
			values := []string{string(l.direction), l.zones.From, l.zones.To, l.topic, l.application.Name, l.application.Principal}
			ch <- prometheus.MustNewConstMetric(bytesDesc, prometheus.CounterValue, s.bytes, values...)
			if l.isCrossAZ() {
				ch <- prometheus.MustNewConstMetric(dollarsDesc, prometheus.CounterValue, dollars(s.bytes), values...)
			}
			s.isScraped = true
			s.scrapedBytes = s.bytes
		}
	}
	for _, d := range []ledger.Direction{ledger.Replicate, ledger.Consume} {
		ch <- prometheus.MustNewConstMetric(avoidedDesc, prometheus.CounterValue, dollars(e.avoidedBytes[d]), string(d))
	}
	ch <- prometheus.MustNewConstMetric(brokersDesc, prometheus.GaugeValue, float64(e.reporting), "reporting")
	ch <- prometheus.MustNewConstMetric(brokersDesc, prometheus.GaugeValue, float64(e.missing), "missing")
}
