package costmodel

import "github.com/walbridge/walbridge/server/cost"

// MaxCostRatio is the most that storing an upload may cost, as a share of the cost of sending it inline. The remaining
// margin pays for hedged reads, which are not known when the leader decides.
const MaxCostRatio = 0.8

// These constants estimate the bytes that the relay adds to the records.
const (
	// bytesPerSection is what a section's index entry and encryption add to an object.
	bytesPerSection = 64
	// bytesPerPointer is the size of a pointer in a Fetch response.
	bytesPerPointer = 32
	// bytesPerObjectReference is the size of an object's name and key in a Fetch response. The model counts one reference
	// for each read.
	bytesPerObjectReference = 110
	// extraPollShare is an allowance for additional Fetch requests, as a share of the fetched bytes. Relayed partitions have
	// their own replica fetchers, and the fetchers of direct partitions keep polling too.
	extraPollShare = 0.01
)

// Upload holds the quantities that determine the cost of storing some records. It can describe one object, or all objects
// of a period.
type Upload struct {
	// Bytes is the size of the record batches in the objects. It includes each copy if followers have their own copies.
	Bytes float64
	// Fetched is the sum of the bytes that each cross-AZ follower fetches. Stock Kafka would send these bytes across AZs.
	Fetched float64
	// Sections is the number of sections in the objects.
	Sections float64
	// Pointers is the number of pointers that the leader sends, which is one for each section and follower.
	Pointers float64
	// Writes is the number of write requests, including failed and hedged requests.
	Writes float64
	// Reads is the number of read requests, including failed and hedged requests.
	Reads float64
	// Attempts is the mean number of write requests for one object. A value below 1 counts as 1.
	Attempts float64
}

func (u Upload) attempts() float64 {
	return max(u.Attempts, 1)
}

// ObjectBytes returns the mean size of the record batches in one object. The number of objects is Writes / Attempts.
func (u Upload) ObjectBytes() float64 {
	return u.Bytes * u.attempts() / u.Writes
}

// scaledBy returns the upload with its totals multiplied by a factor. Attempts is a mean, and so stays the same.
func (u Upload) scaledBy(factor float64) Upload {
	u.Bytes *= factor
	u.Fetched *= factor
	u.Sections *= factor
	u.Pointers *= factor
	u.Writes *= factor
	u.Reads *= factor
	return u
}

// Usage returns what the cloud bills for storing an upload and reading it back. It omits the headers of Fetch requests and
// responses, because stock Kafka sends those too.
func (p Policy) Usage(u Upload) cost.Usage {
	objectBytes := u.Bytes + bytesPerSection*u.Sections
	writtenBytes := objectBytes * u.attempts()
	storedByteMonths := writtenBytes * p.Retention.Hours() / cost.Month.Hours()
	// The records no longer cross AZs, but the Fetch responses with their pointers do.
	crossZoneBytes := extraPollShare*u.Fetched + bytesPerPointer*u.Pointers + bytesPerObjectReference*u.Reads
	return cost.Usage{
		cost.Writes:      u.Writes,
		cost.Written:     writtenBytes,
		cost.StoredMonth: storedByteMonths,
		cost.Reads:       u.Reads,
		cost.Read:        u.Fetched,
		// The bucket is normally in the leader's AZ, so every cross-AZ follower reads from another AZ.
		cost.BucketCrossZone: u.Fetched,
		cost.CrossZone:       crossZoneBytes,
	}
}

// Saved returns the dollars by which storing an upload is cheaper than sending it inline. The result is negative if
// storing costs more.
func (p Policy) Saved(u Upload) float64 {
	return p.inlineDollars(u.Fetched) - p.Prices.Dollars(p.Usage(u))
}

// inlineDollars returns the cost of sending bytes across AZs.
func (p Policy) inlineDollars(bytes float64) float64 {
	return p.Prices.Dollars(cost.Usage{cost.CrossZone: bytes})
}

// costsLessThan reports whether storing an upload costs less than the given share of sending it inline. The saving is
// the inline cost minus the storing cost, so it must exceed the rest of the inline cost.
func (p Policy) costsLessThan(u Upload, costRatio float64) bool {
	return p.Saved(u) > (1-costRatio)*p.inlineDollars(u.Fetched)
}

// IsWorthStoring reports whether storing an upload is at least 20 % cheaper than sending it inline.
func (p Policy) IsWorthStoring(u Upload) bool {
	return p.costsLessThan(u, MaxCostRatio)
}

// CanAffordHedge reports whether an upload would save money even if each of its objects were written twice.
func (p Policy) CanAffordHedge(u Upload) bool {
	objects := u.Writes / u.attempts()
	u.Attempts = 2
	u.Writes = 2 * objects
	return p.Saved(u) > 0
}
