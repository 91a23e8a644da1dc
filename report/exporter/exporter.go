// Package exporter presents the traffic of package ledger as Prometheus metrics. `walbridge exporter` passes each [Poll] of
// a [Poller] to an [Exporter], and serves that exporter over HTTP. A [Trigger] starts a poll for each scrape, because counters
// that advance on a timer would turn a constant rate into a sawtooth.
//
// Clients choose their own ids, so there could be any number of applications, but the number of series must be limited.
// There are therefore two kinds of series:
//
//   - A named series has the traffic of one topic and one application. Only the largest traffic gets such a series, and
//     loses it again when other traffic becomes much larger.
//   - A rest series has all other traffic of one direction and one pair of zones. It is never removed.
package exporter

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/walbridge/walbridge/report/cluster"
	"github.com/walbridge/walbridge/report/ledger"
	"github.com/walbridge/walbridge/server/cost"
)

const (
	// other is the value of the topic label in a rest series.
	other = "(other)"
	// unknownZone is the value of a zone label if the zone is unknown or doubtful.
	unknownZone = "unknown"
)

const (
	// latestPollWeight is the weight of the latest poll in the moving average of a series. The average therefore covers
	// about the last 1/0.01 = 100 polls.
	latestPollWeight = 0.01
	// replaceFactor is how many times larger than the smallest named series some traffic must be to replace that series.
	replaceFactor = 2
	// maxReplacedShare is the fraction of the named series that one poll may replace, in addition to one series. It is
	// small, because every new series takes memory in Prometheus for hours.
	maxReplacedShare = 0.01
)

var (
	trafficLabels = []string{"direction", "from_zone", "to_zone", "topic", "application", "principal"}

	bytesDesc = prometheus.NewDesc("walbridge_traffic_bytes_total",
		"Bytes of Produce and Fetch requests and their responses, with the estimated headers of TLS and TCP.", trafficLabels, nil)
	dollarsDesc = prometheus.NewDesc("walbridge_traffic_dollars_total",
		"The price of the bytes that crossed zones, without the relay's buckets. If a zone is unknown, the price is an estimate.",
		trafficLabels, nil)
	avoidedDesc = prometheus.NewDesc("walbridge_traffic_avoided_dollars_total",
		"The price of the record bytes that the relay and fetching from followers kept from crossing zones.", []string{"direction"}, nil)
	brokersDesc = prometheus.NewDesc("walbridge_exporter_brokers",
		"Brokers by the result of the latest poll: reporting (measured by the agent), estimated or missing.", []string{"state"}, nil)
)

// Options configure an [Exporter].
type Options struct {
	// MaxSeries limits the number of series of each traffic metric. The rest series count toward the limit, but always
	// exist, even if they alone exceed it. There are three for each pair of zones, one per direction.
	MaxSeries int
	Network   ledger.Network
	// Prices must include the price of cross-AZ traffic.
	Prices cost.Prices
}

// seriesKey has the label values that identify a series.
type seriesKey struct {
	direction   ledger.Direction
	zones       ledger.ZonePair
	topic       string
	application ledger.Application
}

// rest returns the key of the rest series that has the same direction and zones.
func (k seriesKey) rest() seriesKey {
	k.topic = other
	k.application = ledger.OtherApplications
	return k
}

// mayCrossZones reports whether the series has a price.
func (k seriesKey) mayCrossZones() bool { return k.zones.From != k.zones.To }

// labelValues returns the values in the order of trafficLabels.
func (k seriesKey) labelValues() []string {
	return []string{string(k.direction), k.zones.From, k.zones.To, k.topic, k.application.Name, k.application.Principal}
}

// volume is an amount of traffic on the wire.
type volume struct {
	bytes float64
	// crossAZBytes is the part of bytes that has crossed zones. It is an estimate if the clients' zone is unknown.
	crossAZBytes float64
}

func (v volume) plus(other volume) volume {
	return volume{bytes: v.bytes + other.bytes, crossAZBytes: v.crossAZBytes + other.crossAZBytes}
}

func (v volume) minus(other volume) volume {
	return volume{bytes: v.bytes - other.bytes, crossAZBytes: v.crossAZBytes - other.crossAZBytes}
}

// series is the state of the counters that have the same labels.
type series struct {
	// total is the value of the counters.
	total volume
	// isScraped is set once a scrape has returned the series.
	isScraped bool
	// scraped is the value that the latest scrape has returned.
	scraped volume
	// meanBytes is the moving average of the bytes per poll. Only named series have it.
	meanBytes float64
}

// Exporter is a [prometheus.Collector] for the traffic of one cluster. It is safe for concurrent use.
//
// Its counters add up the differences between polls, so a broker's restart does not reset them. Prometheus's increase()
// does not count the first value of a series. A new named series therefore stays at zero until it has been scraped once,
// and its traffic goes to the rest series until then.
type Exporter struct {
	options Options

	// mu guards all of the following fields.
	mu          sync.Mutex
	namedSeries map[seriesKey]*series
	restSeries  map[seriesKey]*series
	// avoidedBytes has the record bytes that the relay and fetching from followers have kept from crossing zones.
	avoidedBytes map[ledger.Direction]float64
	// brokers is from the latest poll.
	brokers BrokerCounts
}

// New returns an exporter without any traffic.
func New(options Options) *Exporter {
	return &Exporter{
		options:      options,
		namedSeries:  map[seriesKey]*series{},
		restSeries:   map[seriesKey]*series{},
		avoidedBytes: map[ledger.Direction]float64{},
	}
}

// Poll is the result of querying all brokers once.
type Poll struct {
	ledger.Interval
	BrokerCounts
	// Cluster has the brokers. The rest series of their zones are created at once, so that they start at zero.
	Cluster cluster.Cluster
}

// BrokerCounts divides the brokers by the source of their traffic.
type BrokerCounts struct {
	// Reporting is the number of brokers whose agents have returned an account.
	Reporting int
	// Estimated is the number of brokers without an agent that have returned the sizes of their logs.
	Estimated int
	// Missing is the number of the other brokers.
	Missing int
}

// Add counts the traffic of a poll.
func (e *Exporter) Add(poll Poll) {
	traffic := ledger.Traffic{}
	for _, usage := range poll.Brokers {
		traffic.AddAll(usage.Traffic)
	}
	traffic = traffic.Billable(poll.Cluster)
	polled := e.divideAmongSeries(traffic)

	e.mu.Lock()
	defer e.mu.Unlock()
	e.brokers = poll.BrokerCounts
	e.createRestSeries(poll.Cluster.Zones())
	for key, counters := range traffic {
		e.avoidedBytes[key.Direction] += counters.Avoided(key.Direction)
	}
	for key, named := range e.namedSeries {
		named.meanBytes += latestPollWeight * (polled[key].bytes - named.meanBytes)
	}
	for key, more := range polled {
		target := e.namedSeries[key]
		if target == nil || !target.isScraped {
			target = e.restSeriesOf(key)
		}
		target.total = target.total.plus(more)
	}
	e.updateNamedSeries(polled)
}

// divideAmongSeries returns the bytes on the wire that each series would get if there were no limit on the series.
// Replication is charged to the topic's producers. Traffic within a zone is free, so it always goes to a rest series.
func (e *Exporter) divideAmongSeries(traffic ledger.Traffic) map[seriesKey]volume {
	producerShares := traffic.ProducerShares()
	bySeries := map[seriesKey]volume{}
	for key, counters := range traffic {
		wireBytes := e.options.Network.WireBytes(counters)
		var crossAZBytes float64
		if key.IsCrossAZ() {
			crossAZBytes = wireBytes
		}
		if key.Spread != ledger.NotSpread {
			key.PeerZone = "" // The labels do not show a zone that is only assumed.
		}
		zones := key.Zones()
		zones.From = cmp.Or(zones.From, unknownZone)
		zones.To = cmp.Or(zones.To, unknownZone)
		topic := cmp.Or(key.Topic, other)
		isWithinZone := !key.HasUnknownZone() && !key.IsCrossAZ()

		for application, share := range producerShares.Payers(key) {
			application.Name = strings.ToValidUTF8(application.Name, "\uFFFD") // A group id is not validated, but a label is.
			application.IsGroup = false                                        // No label shows it, and two series must not have the same labels.
			target := seriesKey{direction: key.Direction, zones: zones, topic: topic, application: application}
			if isWithinZone {
				target = target.rest()
			}
			bySeries[target] = bySeries[target].plus(volume{bytes: share * wireBytes, crossAZBytes: share * crossAZBytes})
		}
	}
	return bySeries
}

// createRestSeries creates the missing rest series for all pairs of the given zones and the unknown zone.
func (e *Exporter) createRestSeries(brokerZones []string) {
	zones := append(slices.Clone(brokerZones), unknownZone)
	for _, direction := range ledger.Directions {
		for _, from := range zones {
			for _, to := range zones {
				e.restSeriesOf(seriesKey{direction: direction, zones: ledger.ZonePair{From: from, To: to}})
			}
		}
	}
}

// restSeriesOf returns the rest series with the key's direction and zones. It creates that series if necessary.
func (e *Exporter) restSeriesOf(key seriesKey) *series {
	restKey := key.rest()
	if e.restSeries[restKey] == nil {
		e.restSeries[restKey] = &series{}
	}
	return e.restSeries[restKey]
}

// updateNamedSeries creates named series for the largest traffic that has none. At the limit, a new series replaces the
// smallest named series, provided that its traffic is clearly larger.
func (e *Exporter) updateNamedSeries(polled map[seriesKey]volume) {
	candidates := e.candidatesForNamedSeries(polled)
	smallestFirst := slices.SortedFunc(maps.Keys(e.namedSeries), func(a, b seriesKey) int {
		return cmp.Compare(e.namedSeries[a].meanBytes, e.namedSeries[b].meanBytes)
	})

	// The capacity shrinks when a new zone adds rest series.
	capacity := max(0, e.options.MaxSeries-len(e.restSeries))
	for len(e.namedSeries) > capacity {
		e.evict(smallestFirst[0])
		smallestFirst = smallestFirst[1:]
	}

	maxReplaced := 1 + int(maxReplacedShare*float64(capacity))
	replaceable := smallestFirst[:min(len(smallestFirst), maxReplaced)]
	for _, candidate := range candidates {
		if len(e.namedSeries) == capacity {
			if len(replaceable) == 0 {
				return
			}
			smallest := replaceable[0]
			if polled[candidate].bytes <= replaceFactor*e.namedSeries[smallest].meanBytes {
				return // The remaining candidates are even smaller.
			}
			e.evict(smallest)
			replaceable = replaceable[1:]
		}
		e.namedSeries[candidate] = &series{meanBytes: polled[candidate].bytes}
	}
}

// candidatesForNamedSeries returns the keys that had traffic in the poll but have no series of their own, largest first.
func (e *Exporter) candidatesForNamedSeries(polled map[seriesKey]volume) []seriesKey {
	var candidates []seriesKey
	for key, traffic := range polled {
		isRest := key == key.rest()
		if traffic.bytes != 0 && !isRest && e.namedSeries[key] == nil {
			candidates = append(candidates, key)
		}
	}
	slices.SortFunc(candidates, func(a, b seriesKey) int { return cmp.Compare(polled[b].bytes, polled[a].bytes) })
	return candidates
}

// evict removes a named series. The bytes that it has counted since the latest scrape go to the rest series, because
// Prometheus would otherwise never see them.
func (e *Exporter) evict(key seriesKey) {
	evicted := e.namedSeries[key]
	rest := e.restSeriesOf(key)
	rest.total = rest.total.plus(evicted.total.minus(evicted.scraped))
	delete(e.namedSeries, key)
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
	e.collectTraffic(ch, e.namedSeries)
	e.collectTraffic(ch, e.restSeries)
	for _, direction := range []ledger.Direction{ledger.Replicate, ledger.Consume} {
		dollars := e.crossAZDollars(e.avoidedBytes[direction])
		ch <- prometheus.MustNewConstMetric(avoidedDesc, prometheus.CounterValue, dollars, string(direction))
	}
	ch <- prometheus.MustNewConstMetric(brokersDesc, prometheus.GaugeValue, float64(e.brokers.Reporting), "reporting")
	ch <- prometheus.MustNewConstMetric(brokersDesc, prometheus.GaugeValue, float64(e.brokers.Estimated), "estimated")
	ch <- prometheus.MustNewConstMetric(brokersDesc, prometheus.GaugeValue, float64(e.brokers.Missing), "missing")
}

// collectTraffic sends the bytes and the dollars of some series, and records that they have been scraped.
func (e *Exporter) collectTraffic(ch chan<- prometheus.Metric, all map[seriesKey]*series) {
	for key, counter := range all {
		labels := key.labelValues()
		ch <- prometheus.MustNewConstMetric(bytesDesc, prometheus.CounterValue, counter.total.bytes, labels...)
		if key.mayCrossZones() {
			ch <- prometheus.MustNewConstMetric(dollarsDesc, prometheus.CounterValue, e.crossAZDollars(counter.total.crossAZBytes), labels...)
		}
		counter.isScraped = true
		counter.scraped = counter.total
	}
}

// crossAZDollars returns the price of sending some bytes across zones.
func (e *Exporter) crossAZDollars(bytes float64) float64 {
	return e.options.Prices.Dollars(cost.Usage{cost.CrossZone: bytes})
}
