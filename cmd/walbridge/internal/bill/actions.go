package bill

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/walbridge/walbridge/internal/topiclist"
)

const (
	// minShare is the fraction of the bill below which an action is not listed. An action leaves out the clients and topics
	// below minItemShare.
	minShare, minItemShare = 0.01, 0.001
	// most is the fraction from which a topic counts as relayed, or as fed from one zone.
	most = 0.9
	// minCompressible is the fraction of its bytes that compression must save a producer.
	minCompressible = 0.2
)

// The broker properties that actions set.
const (
	RelayKey    = "remote.log.wal.storage.system.enable"
	selectorKey = "walbridge.selector.enable"
	TopicsKey   = "walbridge.relay.topics"
)

// Action is one way to reduce the bill.
type Action struct {
	// Kind is relay, selector, rack_aware, compression or leaders.
	Kind  string  `json:"kind"`
	Title string  `json:"title"`
	Saved float64 `json:"month_usd_saved"`
	// Caveat is what the action costs, or what its saving depends on.
	Caveat string `json:"caveat"`
	Steps  []Step `json:"steps"`
}

// Step is an instruction, a shell command, or a change of a client's configuration.
type Step struct {
	Text    string `json:"text,omitempty"`
	Command string `json:"command,omitempty"`
	// Client is the client id to which Text or Settings apply. If Zone is set, they apply to its instances in that zone.
	Client   *string  `json:"client_id,omitempty"`
	Zone     string   `json:"zone,omitempty"`
	Settings []string `json:"settings,omitempty"`
}

// String returns the step in one line.
func (s Step) String() string {
	if s.Client == nil {
		return cmp.Or(s.Command, s.Text)
	}
	who := fmt.Sprintf("producer %q", *s.Client)
	if s.Zone != "" {
		who += " in " + s.Zone
	}
	return who + ": " + cmp.Or(s.Text, strings.Join(s.Settings, " "))
}

// ToolOptions are the values of --bootstrap-server and --command-config. Either may be empty.
type ToolOptions struct{ Bootstrap, Properties string }

// shellQuote returns s as one word of a shell command.
func shellQuote(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }

// command returns a call of one of Kafka's tools, given its flag for the properties.
func (o ToolOptions) command(tool, propertiesFlag, args string) Step {
	servers := `"$BOOTSTRAP_SERVER"`
	if o.Bootstrap != "" {
		servers = shellQuote(o.Bootstrap)
	}
	if o.Properties != "" {
		args = propertiesFlag + " " + shellQuote(o.Properties) + " " + args
	}
	return Step{Command: tool + " --bootstrap-server " + servers + " " + args}
}

// Set returns the command that sets a broker property for the whole cluster.
func (o ToolOptions) Set(key, value string) Step {
	return o.command("kafka-configs.sh", "--command-config",
		"--alter --entity-type brokers --entity-default --add-config "+shellQuote(key+"="+value))
}

// planner finds the actions. Each of its action methods changes the streams that it is given as the action would.
type planner struct {
	Cluster
	meter *Meter
	// minItem is minItemShare in dollars.
	minItem float64
	// producers sums the produce streams by topic and client, and feeds by topic and zone.
	producers map[string]map[string]counters
	feeds     map[string]map[string]float64
	// replicated sums the cross-AZ replication by topic.
	replicated map[string]counters
	placements map[placement]float64
	// software has the library of each producer with a sampled batch.
	software map[string]string
}

func newPlanner(c Cluster, m *Meter, streams []stream) *planner {
	p := &planner{
		Cluster: c, meter: m, minItem: minItemShare * c.cost(streams...), producers: map[string]map[string]counters{},
		feeds: map[string]map[string]float64{}, replicated: map[string]counters{}, software: map[string]string{},
	}
	p.countPlacements()
	for _, s := range streams {
		if s.direction == Replicate && s.crossing() > 0 {
			p.replicated[s.topic] = p.replicated[s.topic].plus(s.rates, 1)
		}
		if s.direction != Produce || s.topic == "" {
			continue
		}
		if p.producers[s.topic] == nil {
			p.producers[s.topic], p.feeds[s.topic] = map[string]counters{}, map[string]float64{}
		}
		p.producers[s.topic][s.client] = p.producers[s.topic][s.client].plus(s.rates, 1)
		p.software[s.client] = cmp.Or(p.software[s.client], s.software)
		p.feeds[s.topic][s.zone] += s.rates[bytes]
	}
	return p
}

// plan takes the action with the largest saving, and repeats that on the remaining traffic. No byte is saved twice. The
// notes name the actions that the others have made worthless.
func (p *planner) plan(now []stream) (actions []Action, after []stream, notes []string) {
	actions, after = []Action{}, now
	minSaved := minShare * p.cost(now...)
	try := func(take func([]stream) Action, streams []stream) (Action, []stream) {
		changed := slices.Clone(streams)
		a := take(changed)
		a.Saved = p.cost(streams...) - p.cost(changed...)
		return a, changed
	}
	open := []func([]stream) Action{p.relay, p.selector, p.rackAware, p.compression, p.leaders}
	for {
		var best Action
		var result []stream
		chosen := -1
		for i, take := range open {
			if a, changed := try(take, after); a.Saved > max(best.Saved, minSaved) {
				best, chosen, result = a, i, changed
			}
		}
		if chosen < 0 {
			break
		}
		actions, after, open = append(actions, best), result, slices.Delete(open, chosen, chosen+1)
	}
	for _, take := range open {
		if a, _ := try(take, now); a.Saved > minSaved {
			notes = append(notes, fmt.Sprintf("this alternative would save %s a month alone, but little after the actions: %s",
				Dollars(a.Saved), a.Title))
		}
	}
	return actions, after, notes
}

func (p *planner) isEnabled(key string) bool {
	value, isUniform := p.meter.Setting(key)
	return isUniform && strings.EqualFold(strings.TrimSpace(value), "true")
}

// relayCost returns what the relay costs for this many bytes per second of a topic's cross-AZ replication.
func (p *planner) relayCost(topic string, rate float64) float64 {
	estimate := p.Relay.Topics[topic]
	if estimate.Now == 0 {
		return 0
	}
	return p.price(rate) * estimate.After / estimate.Now
}

// addRunningBuckets adds the estimated cost of the bytes that are already relayed.
func (p *planner) addRunningBuckets(streams []stream) {
	for i, s := range streams {
		if s.direction == Replicate {
			streams[i].buckets = p.relayCost(s.topic, s.rates[avoided])
		}
	}
}

func (p *planner) relay(streams []stream) Action {
	topics := map[string]bool{}
	for i, s := range streams {
		sum := p.replicated[s.topic]
		isRelayed := sum[avoided] >= most*(sum[avoided]+sum[bytes])
		// Compression leaves the number of requests unchanged, so it is not assumed to make the buckets cheaper.
		buckets := p.relayCost(s.topic, s.rates[bytes])
		if s.direction == Replicate && !isRelayed && p.Relay.Topics[s.topic].Saved() > 0 && buckets < p.price(s.crossing()) {
			streams[i].local, streams[i].buckets, topics[s.topic] = 1, s.buckets+buckets, true
		}
	}
	names := slices.Sorted(maps.Keys(topics))
	a := Action{
		Kind: "relay", Title: "Replicate " + List(names) + " through the relay",
		Caveat: fmt.Sprintf("It adds about %d ms for the consumers and acks=all producers of these topics. A thread that waits "+
			"for each record before it sends the next is slowed accordingly.", p.Relay.AddedLatency.Milliseconds()),
	}
	if withTransactions := p.withTransactions(names); len(withTransactions) > 0 {
		a.Caveat += fmt.Sprintf(" Transactions write to %s. Their commits would wait for the bucket, and so delay the commits "+
			"of other applications, even on direct topics.", List(withTransactions))
	}
	unselected := slices.DeleteFunc(slices.Clone(names), func(topic string) bool { return p.Relay.Selected[topic] })
	isEnabled := p.isEnabled(RelayKey)
	if isEnabled && len(unselected) == 0 {
		a.Steps = []Step{{Text: "The relay is enabled. Run walbridge status --cluster to see why these topics are direct, and the remedy."}}
		return a
	}
	a.Steps = p.tuneProducers(names)
	if !isEnabled {
		a.Steps = append(a.Steps, Step{Text: p.Relay.Setup}, p.ToolOptions.Set(RelayKey, "true"))
	}
	if len(unselected) > 0 {
		a.Steps = append(a.Steps, p.selectTopics(unselected))
	}
	return a
}

// withTransactions returns those of the topics that have a transactional producer.
func (p *planner) withTransactions(topics []string) (found []string) {
	for _, topic := range topics {
		producers := slices.Collect(maps.Values(p.producers[topic]))
		if slices.ContainsFunc(producers, func(c counters) bool { return c[transactional] > 0 }) {
			found = append(found, topic)
		}
	}
	return found
}

// tuneProducers returns the settings for the topics' producers that would otherwise lose throughput.
func (p *planner) tuneProducers(topics []string) (steps []Step) {
	for _, topic := range topics {
		for _, client := range slices.Sorted(maps.Keys(p.producers[topic])) {
			c := p.producers[topic][client]
			observed := producer{
				bytesPerSecond:    c[acksAll],
				requestsPerSecond: c[batches],
				batchBytes:        c[bytes] / max(c[batches], 1e-9),
				partitions:        len(p.Topics[topic]),
				isTransactional:   c[transactional] > 0,
			}
			if settings := observed.tuning(p.Relay.AddedLatency.Seconds()); settings != "" {
				steps = append(steps, Step{Client: &client, Text: settings})
			}
		}
	}
	return steps
}

// selectTopics returns the command that adds topics to the brokers' list, or an instruction if no command can.
func (p *planner) selectTopics(topics []string) Step {
	current, isUniform := p.meter.Setting(TopicsKey)
	list := topiclist.Append(current, topics...)
	if !isUniform || list == "" {
		return Step{Text: fmt.Sprintf("Add these topics to %s on every broker: %s.", TopicsKey, strings.Join(topics, ", "))}
	}
	return p.ToolOptions.Set(TopicsKey, list)
}

// placement selects the partitions of a topic that are led in a zone, and have a replica in another. The empty topic stands
// for all.
type placement struct{ topic, leader, replica string }

func (p *planner) countPlacements() {
	p.placements = map[placement]float64{}
	for topic, partitions := range p.Topics {
		for _, partition := range partitions {
			for i, id := range partition.Replicas {
				if leader, zone := p.Racks[partition.Leader], p.Racks[id]; p.replicaIn(partition, zone) == i {
					p.placements[placement{topic, leader, zone}]++
					p.placements[placement{"", leader, zone}]++
				}
			}
		}
	}
}

// leadersIn returns the number of a topic's partitions that are led in the zone.
func (p *planner) leadersIn(topic, zone string) float64 {
	return p.placements[placement{topic, zone, zone}]
}

// replicaIn returns the index of a partition's first replica in the zone, or -1.
func (p *planner) replicaIn(partition Partition, zone string) int {
	return slices.IndexFunc(partition.Replicas, func(id int32) bool { return p.Racks[id] == zone })
}

func (p *planner) selector(streams []stream) Action {
	isEnabled := p.isEnabled(selectorKey)
	for i, s := range streams {
		if s.direction == Consume && !isEnabled {
			hasReplica := p.placements[placement{s.topic, s.brokerZone, s.zone}] / max(1, p.leadersIn(s.topic, s.brokerZone))
			streams[i].local = (1 - s.rates.ratio(leaderOnly, bytes)) * hasReplica
		}
	}
	return Action{
		Kind: "selector", Title: "Let consumers fetch from a replica in their own zone",
		Caveat: "It adds latency: a follower serves a record only after its next fetch from the leader has returned. On a quiet " +
			"leader, that takes replica.fetch.wait.max.ms, by default 500 ms.",
		Steps: []Step{p.ToolOptions.Set(selectorKey, "true")},
	}
}

// source returns the zone that produces most of a topic, or "" if there is none.
func (p *planner) source(topic string) string {
	var total float64
	for _, rate := range p.feeds[topic] {
		total += rate
	}
	for zone, rate := range p.feeds[topic] {
		if rate >= most*total {
			return zone
		}
	}
	return ""
}

// rackAwareSettings returns the settings of KIP-1123 for a client library, or nil if it lacks them.
func rackAwareSettings(software, zone string) []string {
	var name string
	var major, minor int
	_, _ = fmt.Sscanf(strings.Replace(software, " v", " ", 1), "%s %d.%d", &name, &major, &minor) // Zeros mean an old version.
	switch version := []int{major, minor}; {
	case name == "apache-kafka-java" && slices.Compare(version, []int{4, 4}) >= 0:
		return []string{"partitioner.rack.aware=true", "client.rack=" + zone}
	case name == "kgo" && slices.Compare(version, []int{1, 22}) >= 0:
		return []string{"kgo.RackAwarePartitioning()", fmt.Sprintf("kgo.Rack(%q)", zone)}
	}
	return nil
}

func (p *planner) rackAware(streams []stream) Action {
	a := Action{
		Kind: "rack_aware", Title: "Let producers send records without a key to leaders in their own zone (KIP-1123)",
		Caveat: "Each partition then receives the records of one zone, so uneven zones make uneven partitions. Records with an " +
			"explicit partition, and custom partitioners, are not affected.",
	}
	isListed := map[[2]string]bool{}
	for i, s := range streams {
		if s.direction != Produce {
			continue
		}
		producer, settings := p.producers[s.topic][s.client], rackAwareSettings(p.software[s.client], s.zone)
		share := producer.ratio(unkeyed, sampled)
		hasLeader := p.leadersIn(s.topic, s.zone) > 0
		// A topic with one source would use only that zone's partitions. Moving its leaders is better.
		if settings == nil || !hasLeader || p.source(s.topic) != "" || s.crossing() == 0 || p.price(producer[bytes]*share) <= p.minItem {
			continue
		}
		if streams[i].local = share; !isListed[[2]string{s.client, s.zone}] {
			isListed[[2]string{s.client, s.zone}] = true
			a.Steps = append(a.Steps, Step{Client: &s.client, Zone: s.zone, Settings: settings})
		}
	}
	slices.SortFunc(a.Steps, func(a, b Step) int { return cmp.Compare(a.String(), b.String()) })
	return a
}

func (p *planner) compression(streams []stream) Action {
	// remaining is the fraction of each topic that is left, and saved that of each of its producers that is not.
	remaining, saved, clients := map[string]float64{}, map[[2]string]float64{}, map[string]bool{}
	var before, after float64
	for topic, producers := range p.producers {
		var total, removed float64
		for client, c := range producers {
			total += c[bytes]
			if share := c.ratio(compressible, sampled); share >= minCompressible && p.price(c[bytes]*share) > p.minItem {
				removed, saved[[2]string{topic, client}], clients[client] = removed+c[bytes]*share, share, true
				before, after = before+c[bytes], after+c[bytes]*(1-share)
			}
		}
		if removed > 0 {
			remaining[topic] = 1 - removed/total
		}
	}
	for i, s := range streams {
		if s.direction == Produce {
			streams[i].volume = 1 - saved[[2]string{s.topic, s.client}]
		} else if fraction, ok := remaining[s.topic]; ok {
			streams[i].volume = fraction
		}
	}
	a := Action{
		Kind:   "compression",
		Title:  fmt.Sprintf("Compress %s; zstd shrank a sample by %.1f:1", List(slices.Sorted(maps.Keys(remaining))), before/max(after, 1e-9)),
		Caveat: "It needs CPU time in the clients and the leaders. The saving requires the topics' compression.type=producer, the default.",
	}
	for _, client := range slices.Sorted(maps.Keys(clients)) {
		a.Steps = append(a.Steps, Step{Client: &client, Settings: []string{"compression.type=zstd"}})
	}
	return a
}

func (p *planner) leaders(streams []stream) Action {
	zones, saved, isSelectorEnabled := map[string]string{}, map[string]float64{}, p.isEnabled(selectorKey)
	for topic := range p.feeds {
		zone, partitions := p.source(topic), p.Topics[topic]
		// A partition that is being reassigned lists its old and its new replicas. The command would keep them all.
		isUnmovable := func(each Partition) bool {
			return p.replicaIn(each, zone) < 0 || len(each.Replicas) != len(partitions[0].Replicas)
		}
		if zone != "" && len(partitions) > 0 && !slices.ContainsFunc(partitions, isUnmovable) {
			zones[topic] = zone
		}
	}
	moved := slices.Clone(streams)
	for i, s := range streams {
		fetchesLocally := s.direction == Consume && (isSelectorEnabled || s.rates[avoided] > 0)
		if zone := zones[s.topic]; zone != "" && s.direction != Replicate && !s.isUnknown() && !fetchesLocally {
			moved[i].brokerZone = zone
			saved[s.topic] += p.cost(s) - p.cost(moved[i])
		}
	}
	maps.DeleteFunc(zones, func(topic, _ string) bool { return saved[topic] <= p.minItem })
	for i, s := range streams {
		if zones[s.topic] != "" {
			streams[i] = moved[i]
		}
	}
	return Action{
		Kind: "leaders", Title: "Move the leaders of " + List(slices.Sorted(maps.Keys(zones))) + " to the producers' zone",
		Caveat: "The brokers of that zone get more load. The commands only reorder the measured replicas; after or during another " +
			"reassignment, they would move data, so measure again.",
		Steps: p.moveLeaders(zones),
	}
}

// moveLeaders returns the commands that make a replica in the given zone the leader of each of the topics' partitions.
func (p *planner) moveLeaders(zones map[string]string) []Step {
	type assignment struct {
		Topic     string  `json:"topic"`
		Partition int32   `json:"partition"`
		Replicas  []int32 `json:"replicas"`
	}
	var all []assignment
	for _, topic := range slices.Sorted(maps.Keys(zones)) {
		for _, partition := range p.Topics[topic] {
			if i, r := p.replicaIn(partition, zones[topic]), partition.Replicas; i > 0 || p.Racks[partition.Leader] != zones[topic] {
				all = append(all, assignment{topic, partition.Number, slices.Concat(r[i:i+1], r[:i], r[i+1:])})
			}
		}
	}
	file, _ := json.Marshal(map[string]any{"version": 1, "partitions": all}) // It cannot fail.
	return []Step{
		{Command: "echo " + shellQuote(string(file)) + " >leaders.json"},
		p.ToolOptions.command("kafka-reassign-partitions.sh", "--command-config", "--execute --reassignment-json-file leaders.json"),
		p.ToolOptions.command("kafka-leader-election.sh", "--admin.config", "--election-type preferred --path-to-json-file leaders.json"),
	}
}
