package costmodel

import "math"

// DefaultBatchSize is the assumed size of a record batch, in bytes, where the real size is unknown. It is the default of
// the Java producer's batch.size.
const DefaultBatchSize = 16 << 10

// Flow is the traffic of some partitions that have the same leader and similar rates.
type Flow struct {
	// Rate is the partitions' total produce rate, in bytes per second.
	Rate float64
	// Batches is the partitions' total number of record batches per second, or zero if it is unknown.
	Batches float64
	// Partitions is the number of partitions.
	Partitions int
	// Followers maps the broker id of each follower in another AZ to the number of these partitions that it replicates.
	Followers map[int32]int
}

// batchRate returns the record batches per second, or an estimate if that rate is unknown.
func (f Flow) batchRate() float64 {
	if f.Batches == 0 {
		return f.Rate / DefaultBatchSize
	}
	return f.Batches
}

// Load is the relayed traffic of one leader. The zero value is an idle leader.
type Load struct {
	// Rate is the produce rate, in bytes per second. All other fields are independent of the rate, so changing Rate
	// describes the same partitions and batch sizes with more or less traffic.
	Rate float64
	// Followers is the mean number of cross-AZ followers that fetch a byte. It is 2 for RF=3 in three AZs.
	Followers float64

	// batchesPerByte is the inverse of the mean size of a record batch.
	batchesPerByte float64
	// followerBrokers is the number of brokers in other AZs that replicate at least one of the partitions.
	followerBrokers float64
	// fetchersPerBroker is num.replica.fetchers.
	fetchersPerBroker float64
	// partitionSets has one element for each flow with traffic.
	partitionSets []partitionSet
}

// partitionSet is some partitions that receive record batches at the same rate.
type partitionSet struct {
	count float64
	// batchShare is the share of the load's record batches that each of these partitions receives.
	batchShare float64
}

// NewLoad returns the sum of one leader's flows. fetchers is num.replica.fetchers, or zero for Kafka's default of 1.
func NewLoad(flows []Flow, fetchers int) Load {
	// The rate of an idle topic is a moving average that decays toward zero, and would make the formulas underflow.
	const minFlowRate = 1 // byte per second

	var load Load
	var fetchedRate float64 // bytes per second, summed over all followers
	var totalBatchRate float64
	followerIDs := map[int32]bool{}
	for _, flow := range flows {
		if flow.Rate < minFlowRate {
			continue
		}
		partitions := float64(max(flow.Partitions, 1))
		load.Rate += flow.Rate
		totalBatchRate += flow.batchRate()
		// Until the total is known, batchShare holds the batches per second of one partition.
		load.partitionSets = append(load.partitionSets, partitionSet{count: partitions, batchShare: flow.batchRate() / partitions})
		for id, replicatedPartitions := range flow.Followers {
			followerIDs[id] = true
			fetchedRate += flow.Rate * float64(replicatedPartitions) / partitions
		}
	}
	if load.Rate == 0 {
		return Load{}
	}

	for i := range load.partitionSets {
		load.partitionSets[i].batchShare /= totalBatchRate
	}
	load.Followers = fetchedRate / load.Rate
	load.batchesPerByte = totalBatchRate / load.Rate
	load.followerBrokers = float64(len(followerIDs))
	load.fetchersPerBroker = float64(max(fetchers, 1))
	return load
}

// partitionCount returns the number of partitions with traffic, and at least 1.
func (l Load) partitionCount() float64 {
	var count float64
	for _, set := range l.partitionSets {
		count += set.count
	}
	return max(count, 1)
}

// expectedSections returns the number of partitions that get at least one batch in an upload of the given size, and at
// least 1. Batches are assumed to arrive independently, so the number that a partition gets has a Poisson distribution.
// If its mean is m, the partition gets no batch with the probability e^-m, and so has a section with the probability
// 1 - e^-m.
func (l Load) expectedSections(uploadBytes float64) float64 {
	batches := uploadBytes * l.batchesPerByte
	var sections float64
	for _, set := range l.partitionSets {
		meanBatches := batches * set.batchShare
		sectionProbability := -math.Expm1(-meanBatches) // This is 1 - e^-m, and stays precise for a small m.
		sections += set.count * sectionProbability
	}
	return max(sections, 1)
}

// fanOut describes how the sections of one upload are spread over the followers' replica fetchers. It determines the
// number of reads, which is the main cost in a large cluster.
type fanOut struct {
	sections float64
	// zones is the number of other AZs that have followers. Each section has one follower in each of those AZs.
	zones float64
	// fetchersPerZone is the number of replica fetchers in one AZ that fetch from this leader.
	fetchersPerZone float64
	// readersPerZone is the number of those fetchers that have at least one section in this upload.
	readersPerZone float64
	// groups is the number of groups in this upload. A group is all sections that have the same fetcher in every AZ.
	groups float64
}

// fanOut returns the expected fan-out of an upload of the given size. It assumes Kafka's default placement of replicas,
// which in effect gives each partition a random follower in each other AZ.
func (l Load) fanOut(uploadBytes float64) fanOut {
	sections := l.expectedSections(uploadBytes)
	zones := max(l.Followers, 1)
	brokersPerZone := max(l.followerBrokers/zones, 1)
	fetchersPerBroker := max(l.fetchersPerBroker, 1)
	fetchersPerZone := brokersPerZone * fetchersPerBroker

	// A group is identified by one broker in each AZ, and by one fetcher number. The number counts only once, because Kafka
	// derives it from the partition, and so picks the same number on all followers.
	possibleGroups := math.Pow(brokersPerZone, zones) * fetchersPerBroker
	return fanOut{
		sections:        sections,
		zones:           zones,
		fetchersPerZone: fetchersPerZone,
		readersPerZone:  expectedDistinct(sections, fetchersPerZone),
		groups:          expectedDistinct(sections, possibleGroups),
	}
}

// reads returns the number of read requests that all followers need for the upload, if it is stored as the given number
// of objects. One request reads one contiguous range.
//
// The leader sorts the sections by their first fetcher, then by their second fetcher, and so on. The model assumes that
// all first fetchers are in the same AZ. A fetcher in that AZ then finds all its sections in one range. In every other AZ,
// only the sections of one group are adjacent, so that AZ needs one read for each group.
func (f fanOut) reads(objects float64, objectLayout layout) float64 {
	firstZoneReads := f.splitByObjects(f.readersPerZone, objects)
	otherZoneReads := f.splitByObjects(f.groups, objects)
	if objectLayout == copyPerReader {
		// Each object has a contiguous copy for each of its readers, so a fetcher needs at most one read for each object.
		groupsPerObject := otherZoneReads / objects
		otherZoneReads = objects * expectedDistinct(groupsPerObject, f.fetchersPerZone)
	}
	return firstZoneReads + (f.zones-1)*otherZoneReads
}

// splitByObjects returns how many ranges remain when the upload's ranges are divided among objects. There are objects - 1
// cuts, and each cut follows some section. That section already ends a range with the probability ranges / sections.
// Otherwise, the cut adds a range.
func (f fanOut) splitByObjects(ranges, objects float64) float64 {
	cuts := objects - 1
	splitProbability := 1 - ranges/f.sections
	return ranges + cuts*splitProbability
}

// expectedDistinct returns the expected number of different values among some independent draws from equally likely
// values. One draw misses a given value with the probability 1 - 1/values, so all draws miss it with the probability
// (1 - 1/values)^draws.
func expectedDistinct(draws, values float64) float64 {
	missProbability := math.Pow(1-1/values, draws)
	distinct := values * (1 - missProbability)
	// For less than one draw, the formula would exceed the number of draws.
	return min(distinct, draws)
}
