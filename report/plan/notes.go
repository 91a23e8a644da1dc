package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/walbridge/walbridge/internal/feature"
	"github.com/walbridge/walbridge/internal/human"
	"github.com/walbridge/walbridge/internal/shell"
	"github.com/walbridge/walbridge/report/cluster"
	"github.com/walbridge/walbridge/report/ledger"
	"github.com/walbridge/walbridge/server/cost"
)

// Note explains a part of the bill that is uncertain, or that no action reduces. Its texts are complete sentences.
type Note struct {
	// Summary fits into about two lines.
	Summary string `json:"summary"`
	// Detail has the cause and the remedy. It may be empty.
	Detail string `json:"detail,omitempty"`
	// Command is the remedy as a line for a POSIX shell. It may be empty.
	Command string `json:"command,omitempty"`
	// ChangesTotal is set if a reader needs the note to understand the total.
	ChangesTotal bool `json:"changes_total,omitempty"`
}

// maxSummaryNames is the number of names that a title or the summary of a note spells out.
const maxSummaryNames = 3

// namedCosts has the costs of some applications, topics or zones, by their printable names.
type namedCosts map[string]float64

func (c namedCosts) add(name string, dollars float64) {
	if dollars > 0 {
		c[name] += dollars
	}
}

func (c namedCosts) total() float64 {
	var total float64
	for _, dollars := range c {
		total += dollars
	}
	return total
}

func (c namedCosts) largestFirst() []string {
	return slices.SortedFunc(maps.Keys(c), func(a, b string) int { return cmp.Or(cmp.Compare(c[b], c[a]), cmp.Compare(a, b)) })
}

// String returns the names with the largest costs, for use in a sentence.
func (c namedCosts) String() string { return human.ListUpTo(maxSummaryNames, c.largestFirst()) }

// costNote is a note about some traffic. It appears only if that traffic costs enough.
type costNote struct {
	// summary is a format that takes the total cost and the names.
	summary string
	detail  string
	command string
	costs   namedCosts
}

func newCostNote(summary, detail string) *costNote {
	return &costNote{summary: summary, detail: detail, costs: namedCosts{}}
}

// completeNotes returns those of the notes whose traffic costs enough.
func (e *environment) completeNotes(changeTotal bool, candidates ...*costNote) []Note {
	var notes []Note
	for _, note := range candidates {
		if note.costs.total() >= max(e.minActionSaving, halfCent) {
			summary := fmt.Sprintf(note.summary, human.Dollars(note.costs.total()), note.costs)
			notes = append(notes, Note{Summary: summary, Detail: note.detail, Command: note.command, ChangesTotal: changeTotal})
		}
	}
	return notes
}

// peerName returns the name under which a note mentions a client's flow.
func (f flow) peerName() string {
	if !f.IsListed() {
		return ledger.OtherApplications.String()
	}
	return f.Client.Application.String()
}

// totalNotes explains what the total estimates, leaves out, or may price wrongly. The bill's costs must be set already.
func (b *Bill) totalNotes(measured *state) []Note {
	var notes []Note
	if len(b.MissingAgents) > 0 {
		notes = append(notes, b.estimateNote())
	}
	if len(b.Unconfirmed) > 0 {
		notes = append(notes, unconfirmedNote(b.Unconfirmed))
	}
	notes = append(notes, measured.rereadNotes()...)
	notes = append(notes, measured.zoneNotes(b.DoubtfulAddresses)...)
	if len(b.WrongRacks) > 0 {
		notes = append(notes, wrongRackNote(b.WrongRacks))
	}
	if len(b.OneTime) > 0 {
		notes = append(notes, oneTimeNote(b.OneTime))
	}
	return notes
}

func (b *Bill) estimateNote() Note {
	summary := "Estimated from log sizes and consumer groups. Consumers without a group are not included."
	if b.Agents > 0 {
		summary = fmt.Sprintf("The traffic of %s is estimated from log sizes and consumer groups, because the agent does not count "+
			"it. Consumers without a group are not included there.", listBrokers(b.MissingAgents))
	}
	return Note{
		Summary: summary,
		Detail: "The estimate assumes that producers are spread evenly over the zones. It lacks the overhead of requests, so it is " +
			"too low for very small batches.",
		ChangesTotal: true,
	}
}

func unconfirmedNote(groups []UnconfirmedGroup) Note {
	const maxListed = 10
	costs := namedCosts{}
	var shares []string
	for _, group := range groups {
		costs.add(group.String(), group.MaxDollars)
		shares = append(shares, group.String()+" "+human.Dollars(group.MaxDollars))
	}
	return Note{
		Summary: fmt.Sprintf("Other groups cost up to %s more, if they read here: %v.", human.Dollars(costs.total()), costs),
		Detail: "They have no members, or have never committed on their topics, so the total leaves them out. Flink reads without " +
			"members. A group that has stopped, or whose offsets MirrorMaker 2 copies, costs nothing. At most: " +
			human.ListUpTo(maxListed, shares) + ".",
		ChangesTotal: true,
	}
}

// rereadNotes returns a note about the measured consumers that have fetched more of a topic than was written to it.
func (s *state) rereadNotes() []Note {
	// minFactor allows for fetches that end with a part of a batch, and for the edges of the measurement.
	const minFactor = 1.25
	written := map[string]float64{}
	for _, partition := range s.cluster.Partitions {
		written[partition.Topic] += partition.Rate
	}
	produced := map[string]float64{}
	fetched := map[topicClient]float64{}
	for _, f := range s.flows {
		if f.Direction == ledger.Produce {
			produced[f.Topic] += f.rates[ledger.RecordBytes]
		} else if f.isListedConsumer() && !f.IsEstimated {
			fetched[topicClientOf(f.Key)] += f.rates[ledger.RecordBytes]
		}
	}

	note := newCostNote("%s is for consumers that read more than was written: %v.",
		"A consumer may discard records and fetch them again, as librdkafka does after a pause. Or several of its instances or groups "+
			"each read the whole topic. If it was only replaying a backlog, this part of the total will not continue.")
	for _, f := range s.flows {
		once := max(written[f.Topic], produced[f.Topic])
		all := fetched[topicClientOf(f.Key)]
		if f.isListedConsumer() && all > minFactor*once {
			note.costs.add(f.peerName(), s.flowCost(f)*(1-once/all))
		}
	}
	return s.env.completeNotes(true, note)
}

// zoneNotes returns the notes about clients whose zone is uncertain.
func (s *state) zoneNotes(doubtfulAddresses []string) []Note {
	brokerZones := s.cluster.Zones()
	if len(brokerZones) == 0 {
		return nil // [Report.addMeasurementNotes] covers all clients.
	}
	remedy := "Pass their subnets to --subnets; walbridge zones prints them."
	if len(s.env.brokersWithoutAgent()) == 0 {
		remedy = "Add their subnets to walbridge.subnets, which walbridge zones prints. The replica selector needs that too. " +
			"If walbridge sync-zones writes the property, add them to its --subnets instead."
	}
	unknown := newCostNote("%s assumes that clients of unknown zone are spread evenly: %v.", remedy)
	doubtful := newCostNote("%s assumes that clients behind a load balancer are spread evenly: %v.",
		"These addresses seem to hide clients of other zones: "+human.List(doubtfulAddresses)+". If they belong to a load balancer "+
			"or a NAT gateway, make it preserve the client addresses, or map them to the zone unknown in the subnets.")
	brokerless := newCostNote("%s is for clients in zones without a broker: %v.",
		"If these are only other names for the brokers' zones, the total is too high. Use the values of broker.rack in the "+
			"subnets, or translate the racks with walbridge.racks.")

	for _, f := range s.flows {
		switch {
		case f.Client.Application == ledger.UnknownProducers: // [Bill.estimateNote] covers them.
		case f.Spread == ledger.SpreadUnknown:
			unknown.costs.add(f.peerName(), s.flowCost(f))
		case f.Spread == ledger.SpreadDoubtful:
			doubtful.costs.add(f.peerName(), s.flowCost(f))
		case !slices.Contains(brokerZones, f.PeerZone):
			brokerless.costs.add(f.PeerZone, s.flowCost(f))
		}
	}
	return s.env.completeNotes(true, unknown, doubtful, brokerless)
}

func wrongRackNote(wrongRacks []WrongRack) Note {
	var total float64
	var descriptions []string
	for _, wrong := range wrongRacks {
		total += wrong.Dollars
		descriptions = append(descriptions, fmt.Sprintf("%v runs in %s, but sets %s", wrong.Application, wrong.Zone, shell.Name(wrong.Rack)))
	}
	return Note{
		Summary: fmt.Sprintf("%s is for consumers with a wrong client.rack: %s.", human.Dollars(total), human.ListUpTo(2, descriptions)),
		Detail: "They are priced by the subnet of their address. If that address belongs to a NAT gateway and the rack is right, " +
			"map the address to the zone unknown in the subnets.",
		ChangesTotal: true,
	}
}

func oneTimeNote(oneTime []OneTimeTraffic) Note {
	var bytes float64
	costs := namedCosts{}
	for _, each := range oneTime {
		bytes += each.Bytes
		costs.add(each.Topic, each.Dollars)
	}
	return Note{
		Summary: fmt.Sprintf("The total leaves out %s of one-time traffic (%s): replicas of %v caught up.", human.Bytes(bytes),
			human.Dollars(costs.total()), costs),
		ChangesTotal: true,
	}
}

// consumerNotes explains the consumers that still read from another zone in this state, although their own zone has a replica.
func (s *state) consumerNotes() []Note {
	notFollowing := newCostNote("%s a month is for consumers that do not follow their redirects: %v.",
		"A consumer that lives for only a few seconds ends before it is redirected, and the selector's lists can exclude a "+
			"consumer. walbridge status --cluster has the other reasons.")
	limited := newCostNote("%s a month remains for consumers with a quota: %v.",
		"Both consumer_byte_rate and request_percentage apply per broker, and a redirected consumer reads from the brokers of only one zone, so it would be "+
			"throttled sooner. Raise the quota before you redirect these consumers.")
	leaderOnly := newCostNote("%s a month remains for consumers that always read from the leader: %v.",
		"That applies to share groups, to clients that use the protocol of Kafka 2.2 or older, and to a client.rack that names "+
			"no known zone.")
	compacted := newCostNote("%s a month remains for the consumers of compacted topics: %v.", compactedTopicsRule)

	for _, f := range s.flows {
		if !f.isListedConsumer() || !s.placements[f.placement].hasReplicaIn(f.PeerZone) {
			continue
		}
		switch {
		case f.preferredZone == f.PeerZone:
			notFollowing.costs.add(f.peerName(), s.flowCost(f))
		case f.ignoresRack:
			leaderOnly.costs.add(f.peerName(), s.flowCost(f))
		case s.quotas.excluded[f.Client]:
			limited.costs.add(f.peerName(), s.flowCost(f))
		case s.env.canRun(feature.Selector) && s.cluster.Topics[f.Topic].IsCompacted:
			compacted.costs.add(f.Topic, s.flowCost(f))
		}
	}
	return s.env.completeNotes(false, notFollowing, limited, leaderOnly, compacted)
}

// disabledFeatureNotes explains why agents count no traffic, or cannot run the replica selector or the relay.
func (e *environment) disabledFeatureNotes() []Note {
	notes := notesByReason("The agent counts no traffic on %s: %s.", e.agents.AccountingOff)
	for _, name := range []feature.Name{feature.Selector, feature.Relay} {
		format := "The " + feature.Title(name) + " cannot run on %s, so no action uses it: %s."
		notes = append(notes, notesByReason(format, e.agents.DisabledReasons(name))...)
	}
	return notes
}

// notesByReason returns one note for all brokers that report the same reason, as those of one Kafka version do. The format takes
// the brokers and the reason.
func notesByReason(format string, reasons map[int32]string) []Note {
	idsByReason := map[string][]int32{}
	for _, id := range slices.Sorted(maps.Keys(reasons)) {
		idsByReason[reasons[id]] = append(idsByReason[reasons[id]], id)
	}
	var notes []Note
	for _, reason := range slices.Sorted(maps.Keys(idsByReason)) {
		notes = append(notes, Note{Summary: fmt.Sprintf(format, listBrokers(idsByReason[reason]), reason)})
	}
	return notes
}

// listBrokers returns words such as "brokers 1, 2".
func listBrokers(ids []int32) string {
	var names []string
	for _, id := range ids {
		names = append(names, fmt.Sprint(id))
	}
	if len(names) == 1 {
		return "broker " + names[0]
	}
	return "brokers " + human.List(names)
}

// addMeasurementNotes adds the notes about the inputs of the report. topicListErr is the error from applying the brokers' list
// of relayed topics, or nil.
func (r *Report) addMeasurementNotes(in Input, topicListErr error) {
	addNote := func(changesTotal bool, format string, args ...any) {
		r.Bill.Notes = append(r.Bill.Notes, Note{Summary: fmt.Sprintf(format, args...), ChangesTotal: changesTotal})
	}
	for _, note := range r.Notes {
		addNote(true, "%s%s.", strings.ToUpper(note[:1]), note[1:])
	}
	withoutRack := in.Cluster.BrokersWithoutRack()
	if len(withoutRack) == len(in.Cluster.Brokers) {
		r.Bill.Notes = slices.Insert(r.Bill.Notes, 0, Note{
			Summary: fmt.Sprintf("The brokers have no broker.rack. The estimate spreads them and their clients evenly over three zones, "+
				"with the prices of %s. Set broker.rack to get the actions that keep traffic in a zone.", r.Cloud),
			Detail:       "If they run in one zone, nothing crosses zones. Without racks, --subnets has no effect. Pass --cloud for other prices.",
			ChangesTotal: true,
		})
	} else if len(withoutRack) > 0 {
		addNote(true, "The cost of %s is unknown, because broker.rack is not set there.", listBrokers(withoutRack))
	}
	if len(r.Bill.MissingAgents) > 0 {
		for _, found := range findBiases(in.Cluster, in.Load) {
			r.Bill.markBias(found)
		}
	}
	if len(in.Load.Unsized) > 0 && len(r.Bill.MissingAgents) > 0 {
		r.Bill.IsLowerBound = true
		addNote(true, "The cost of %s is unknown, because the logs shrank or changed leaders whenever they grew. Measure for longer.",
			human.List(in.Load.Unsized))
	}

	if len(r.Bill.RelayOptions) == 0 {
		return
	}
	if topicListErr != nil {
		addNote(false, "The relay's estimate ignores the brokers' topic list: %v.", topicListErr)
	}
	if r.Bill.Agents > 0 && slices.Contains(slices.Collect(maps.Values(in.Cluster.Routing)), cluster.RoutingUnknown) {
		addNote(false, "Topics whose setting %s could not be read count as not selected for the relay.", cluster.RoutingKey)
	}
	if in.Latencies != nil && in.Latencies.Conditions.HostOverloaded {
		addNote(false, "The measured latencies are too high, because the trial's host was overloaded. Repeat the trial with a lower "+
			"--rate or on a larger instance.")
	}
	for _, class := range []cost.Class{cost.Zonal, cost.Regional} {
		unknown := r.Prices[class].Unknown()
		if len(unknown) > 0 {
			addNote(false, "The relay's options lack %s buckets, because the prices %s are unknown. Pass them with --prices and "+
				"--bucket-class %s.", class, listItems(unknown), class)
		}
	}
}
