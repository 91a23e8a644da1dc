package trial

import (
	"math"
	"time"

	"github.com/walbridge/walbridge/server/cost"
	"github.com/walbridge/walbridge/server/cost/costmodel"
)

// gigabyte is the GB that cloud providers bill, in bytes.
const gigabyte = 1 << 30

func (t *Trial) hasAssumedPrices() bool { return len(t.opts.Storage.Prices.Unknown()) > 0 }

// EstimatedCost returns the US dollars that the trial's requests and storage will cost. It omits the few small objects
// of the checks, and any charge for the network route.
func (t *Trial) EstimatedCost() float64 {
	followers := map[int32]int{}
	for i := range int32(followerCount) {
		followers[firstFollowerIndex+i] = partitionCount
	}
	flow := costmodel.Flow{Rate: t.opts.Rate, Partitions: partitionCount, Followers: followers}
	// A slow bucket makes the relay upload most often, which is the most expensive case.
	slowBucket := costmodel.Latency{Write: t.policy.Target}
	plan := t.policy.Plan(slowBucket, costmodel.NewLoad([]costmodel.Flow{flow}, 1))
	perSecond := t.policy.Usage(plan.Second)
	perSecond[cost.CrossZone] = 0 // The modeled brokers are all in this process.

	var perRound cost.Usage
	for _, size := range sampledSizes {
		perRound[cost.Writes]++
		perRound[cost.Reads]++
		perRound[cost.Written] += float64(size)
		perRound[cost.Read] += float64(size)
	}
	seconds := t.opts.Duration.Seconds()
	rounds := math.Ceil(seconds / sampleInterval(t.opts.Duration).Seconds())
	return seconds*t.policy.Prices.Dollars(perSecond) + rounds*t.policy.Prices.Dollars(perRound)
}

// byteMonths returns the billed storage of bytes that are kept for the given time.
func byteMonths(bytes float64, kept time.Duration) float64 {
	return bytes * kept.Hours() / cost.Month.Hours()
}

// dollarsPerGB returns what a real cluster would pay to replicate one produced GB with the relay's measured requests.
// It adds what the trial does not pay: the cross-AZ transfer of inline records and pointers, and a daemon's retention.
func (t *Trial) dollarsPerGB(received traffic) float64 {
	usage := t.relayRequests.totalUsage()
	usage[cost.BucketCrossZone] = usage[cost.Read]
	usage[cost.StoredMonth] = byteMonths(usage[cost.Written], costmodel.DefaultRetention)

	stored := costmodel.Upload{Fetched: received.storedBytes, Pointers: received.pointers, Reads: usage[cost.Reads]}
	pointerBytes := t.policy.Usage(stored)[cost.CrossZone]
	inlineBytes := received.totalBytes() - received.storedBytes
	usage[cost.CrossZone] = pointerBytes + inlineBytes

	producedGB := received.totalBytes() / followerCount / gigabyte
	return t.policy.Prices.Dollars(usage) / producedGB
}

// stockDollarsPerGB returns what stock Kafka pays to send one produced GB to each follower.
func (t *Trial) stockDollarsPerGB() float64 {
	return t.policy.Prices.Dollars(cost.Usage{cost.CrossZone: followerCount * gigabyte})
}

// billedItem describes how a cost item appears on a bill.
type billedItem struct {
	item        cost.Item
	description string
	// unit names the billed unit, and unitSize is its size in requests, bytes or byte-months.
	unit     string
	unitSize float64
	// s3Express and s3Standard are AWS's usage types, without the region's prefix. They are empty for a free item.
	s3Express  string
	s3Standard string
}

var billedItems = []billedItem{
	{cost.Writes, "write requests", "requests", 1, "Requests-XZ-Tier1", "Requests-Tier1"},
	{cost.Reads, "read requests", "requests", 1, "Requests-XZ-Tier2", "Requests-Tier2"},
	{cost.Written, "bytes written", "GB", gigabyte, "Upload-XZ", ""},
	{cost.Read, "bytes read", "GB", gigabyte, "Retrieval-XZ", ""},
	{cost.StoredMonth, "storage", "GB-months", gigabyte, "TimedStorage-XZ-ByteHrs", "TimedStorage-ByteHrs"},
}

// bill returns the lines that the trial's own requests add to the bill.
func (t *Trial) bill() []BillLine {
	usage := t.relayRequests.totalUsage()
	for item, quantity := range t.otherRequests.totalUsage() {
		usage[item] += quantity
	}
	lines := []BillLine{}
	if usage[cost.Writes] == 0 {
		return lines
	}
	usage[cost.StoredMonth] = byteMonths(usage[cost.Written], min(objectLifetime+expiryInterval/2, t.opts.Duration))

	isS3 := describeBucket(t.zones[0]).Backend == "s3"
	for _, billed := range billedItems {
		var itemUsage cost.Usage
		itemUsage[billed.item] = usage[billed.item]
		line := BillLine{
			Item:     billed.description,
			Quantity: usage[billed.item] / billed.unitSize,
			Unit:     billed.unit,
			Dollars:  t.policy.Prices.Dollars(itemUsage),
		}
		switch {
		case isS3 && t.opts.Storage.Class == cost.Zonal:
			line.UsageType = billed.s3Express
		case isS3:
			line.UsageType = billed.s3Standard
		}
		lines = append(lines, line)
	}
	return lines
}
