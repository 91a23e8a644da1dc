package bill

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// notes explains the traffic that is left out of the bill, may be misjudged, or that no action can reduce.
func (b *Bill) notes(c Cluster, streams []stream) (notes []string) {
	if b.Agents == 0 {
		return []string{"this is only replication, often less than half of the cross-AZ bill. Load the agent on the brokers to " +
			"see producers and consumers; that needs no daemon and no bucket"}
	}
	hasBroker := map[string]bool{}
	for _, rack := range c.Racks {
		hasBroker[rack] = true
	}
	unknown, brokerless, pinned := map[string]float64{}, map[string]float64{}, map[string]float64{}
	for _, s := range streams {
		name := clientName(s.billedClient())
		switch {
		case s.isUnknown() && s.direction == Replicate:
			unknown["replication"] += c.price(s.rates[bytes])
		case s.isUnknown():
			unknown[name] += c.price(s.rates[bytes])
		case !hasBroker[s.zone]:
			brokerless[s.zone] += c.cost(s)
		case s.direction == Consume:
			pinned[name] += c.cost(s) * s.rates.ratio(leaderOnly, bytes)
		}
	}
	for _, note := range []struct {
		costs  map[string]float64
		format string
	}{
		{unknown, "traffic that may cost up to %s a month is left out because its zone is unknown: %s. Add the clients' subnets to " +
			"walbridge.subnets, and set broker.rack on every broker"},
		{brokerless, "%s a month is for zones without a broker: %s. If those are other names for the brokers' zones, the bill is too " +
			"high and the selector has no effect; name them like broker.rack in walbridge.subnets"},
		{pinned, "%s a month is for consumers that the selector cannot redirect: %s. Their client.rack names no known zone, or they " +
			"are share groups, or older than Kafka 2.3"},
	} {
		if sum, names := summarize(note.costs); sum >= max(minShare*b.Total.Now, 0.005) {
			notes = append(notes, fmt.Sprintf(note.format, Dollars(sum), names))
		}
	}
	return notes
}

// summarize returns the sum of the costs, and the names of the largest.
func summarize(costs map[string]float64) (sum float64, names string) {
	maps.DeleteFunc(costs, func(_ string, dollars float64) bool { sum += dollars; return dollars == 0 })
	sorted := slices.SortedFunc(maps.Keys(costs), func(a, b string) int { return cmp.Or(cmp.Compare(costs[b], costs[a]), cmp.Compare(a, b)) })
	return sum, List(sorted)
}

// List returns the first names, and the number of the others.
func List(names []string) string {
	const limit = 5
	if len(names) > limit {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:limit], ", "), len(names)-limit)
	}
	return strings.Join(names, ", ")
}
