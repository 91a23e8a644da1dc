package bill

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/ledger"
)

// notes explains the traffic that is left out of the bill, may be misjudged, or that no action can reduce.
func (b *Bill) notes(s *state) (notes []string) {
	if b.Agents == 0 && len(s.in.Agents.AccountingOff) > 0 {
		return nil // The agent is loaded, and [Input.disabledFeatureNotes] explains why it counts nothing.
	}
	if b.Agents == 0 {
		return []string{"this is only replication, often less than half of the cross-AZ bill. Load the agent on the brokers to " +
			"see producers and consumers; that needs no daemon and no bucket. If it is loaded, search a broker's log for " +
			"\"is disabled\""}
	}
	brokerZones := s.cluster.Zones()
	doubtful := map[string]float64{}
	unknown := map[string]float64{}
	brokerless := map[string]float64{}
	pinned := map[string]float64{}
	for _, f := range s.flows {
		name := f.Client.Application.String()
		if f.Direction == ledger.Replicate {
			name = "replication"
		} else if f.Topic == "" {
			name = ledger.OtherApplications.String()
		}
		switch {
		case f.IsDoubtful:
			doubtful[name] += s.in.price(s.in.Network.WireBytes(f.rates)) * likelyCrossAZShare(s.cluster)
		case f.HasUnknownZone():
			unknown[name] += s.in.price(s.in.Network.WireBytes(f.rates))
		case !slices.Contains(brokerZones, f.PeerZone):
			brokerless[f.PeerZone] += s.flowCost(f)
		case f.Direction == ledger.Consume && (!f.isRedirectable || f.Client.Library.MayIgnoreRedirects()):
			pinned[name] += s.flowCost(f)
		}
	}
	add := func(costs map[string]float64, format string, more ...any) {
		sum, names := summarize(costs)
		if sum >= max(minShare*b.Total.Now, 0.005) {
			notes = append(notes, fmt.Sprintf(format, append([]any{Dollars(sum), names}, more...)...))
		}
	}
	add(doubtful, "traffic that likely costs %s a month is left out because its zone is doubtful: %s. These clients appear in "+
		"several zones, or share an address with a consumer whose client.rack names another zone. If a load balancer or NAT "+
		"gateway hides them, preserve the client addresses or set client.rack, and add this to walbridge.subnets: %s",
		unknownSubnets(b.DoubtfulAddresses))
	add(unknown, "traffic that may cost up to %s a month is left out because its zone is unknown: %s. Add the clients' subnets to "+
		"walbridge.subnets, and set broker.rack on every broker")
	add(brokerless, "%s a month is for zones without a broker: %s. If those are other names for the brokers' zones, the bill is too "+
		"high and the selector has no effect; name them like broker.rack in walbridge.subnets, or map the racks to them in "+
		"walbridge.racks")
	add(pinned, "%s a month is for consumers that the selector cannot redirect: %s. Their client.rack names no known zone, or they "+
		"are share groups, older than Kafka 2.3 or @platformatic/kafka, or they need a rack: franz-go, KafkaJS, aiokafka, "+
		"kafka-python 3, and librdkafka before 2.6.1")
	return append(notes, s.quotaNotes()...)
}

// unknownSubnets returns the entries of walbridge.subnets that mark the addresses as unknown.
func unknownSubnets(addresses []string) string {
	var entries []string
	for _, text := range addresses {
		if address, err := netip.ParseAddr(text); err == nil {
			entries = append(entries, netip.PrefixFrom(address, address.BitLen()).String()+"=unknown")
		}
	}
	return strings.Join(entries, ",")
}

// summarize returns the sum of the costs, and the names of the largest.
func summarize(costs map[string]float64) (sum float64, names string) {
	maps.DeleteFunc(costs, func(_ string, dollars float64) bool { return dollars == 0 })
	for _, dollars := range costs {
		sum += dollars
	}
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
