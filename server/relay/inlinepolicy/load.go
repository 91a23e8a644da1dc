package inlinepolicy

import (
	"cmp"
	"math"
)

// DefaultBatchSize is the size of a record batch where it is unknown, in bytes: the Java producer's batch.size.
const DefaultBatchSize = 16 << 10

// Flow is the traffic of some partitions that have the same leader and similar rates.
type Flow struct {
	// Rate is the produce rate in bytes per second, and Batches in record batches per second. Zero Batches means unknown.
	Rate, Batches float64
	Partitions    int
	// Followers maps each follower in another AZ to the number of these partitions that it replicates.
	Followers map[int32]int
}

// Load is the relayed traffic of one leader. The zero value is an idle leader.
type Load struct {
	// Rate is the produce rate, in bytes per second. Changing it scales all flows.
	Rate float64
	// Followers is the number of cross-AZ followers that fetch each byte.
	Followers float64

	batchesPerByte    float64
	brokers, fetchers float64
	partitions        []partitions
}

// partitions is a number of partitions, each of which receives a share of the load's batches.
type partitions struct{ count, share float64 }

// NewLoad returns the sum of one leader's flows. fetchers is num.replica.fetchers; zero selects Kafka's default.
func NewLoad(flows []Flow, fetchers int) Load {
	l := Load{fetchers: float64(max(fetchers, 1))}
	var fetched, batches float64
	brokers := map[int32]bool{}
	for _, f := range flows {
		if f.Rate < 1 { // The moving average of an idle topic would underflow.
			continue
		}
		count, own := float64(max(f.Partitions, 1)), cmp.Or(f.Batches, f.Rate/DefaultBatchSize)
		l.Rate, batches, l.partitions = l.Rate+f.Rate, batches+own, append(l.partitions, partitions{count, own / count})
		for id, replicated := range f.Followers {
			brokers[id], fetched = true, fetched+f.Rate*float64(replicated)/count
		}
	}
	if l.Rate == 0 {
		return Load{}
	}
	for i := range l.partitions {
		l.partitions[i].share /= batches
	}
	l.Followers, l.batchesPerByte, l.brokers = fetched/l.Rate, batches/l.Rate, float64(len(brokers))
	return l
}

func (l Load) partitionCount() (n float64) {
	for _, p := range l.partitions {
		n += p.count
	}
	return max(n, 1)
}

// fanOut is the expected shape of one upload. It assumes Kafka's placement, which gives each partition a random
// follower in each other zone.
type fanOut struct {
	// sections counts the partitions with new batches, and groups their distinct sets of replica fetchers.
	sections, groups float64
	// zones is the number of followers of a partition. Each zone has fetchers, of which readers read this upload.
	zones, fetchers, readers float64
}

func (l Load) fanOut(bytes float64) fanOut {
	f, threads := fanOut{zones: max(l.Followers, 1)}, max(l.fetchers, 1)
	for _, p := range l.partitions {
		f.sections -= p.count * math.Expm1(-bytes*l.batchesPerByte*p.share)
	}
	brokers := max(l.brokers/f.zones, 1) // in one zone
	f.sections, f.fetchers = max(f.sections, 1), brokers*threads
	// A partition has the same fetcher number on all followers.
	f.groups, f.readers = distinct(f.sections, threads*math.Pow(brokers, f.zones)), distinct(f.sections, f.fetchers)
	return f
}

// reads returns the number of ranges that followers read from the upload's objects. Sections are sorted by their
// readers. That makes those of the first reader contiguous, but the others read one range per group, unless each has its
// own copy. The end of an object splits a range.
func (f fanOut) reads(objects float64, perReader bool) float64 {
	split := func(ranges float64) float64 { return ranges + (objects-1)*(1-ranges/f.sections) }
	others := split(f.groups)
	if perReader {
		others = objects * distinct(others/objects, f.fetchers)
	}
	return split(f.readers) + (f.zones-1)*others
}

// distinct returns the expected number of different results of n draws from a number of equally likely values.
func distinct(n, values float64) float64 { return min(n, values*(1-math.Pow(1-1/values, n))) }
