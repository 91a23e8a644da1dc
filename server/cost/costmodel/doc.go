// Package costmodel is the relay's cost model. It decides whether a leader stores records in a bucket or sends them
// inline, which means in the Fetch response as stock Kafka does, and it paces the uploads. The daemon acts on the
// model, and `walbridge savings` and `walbridge doctor` use it to predict the daemon. All functions are pure.
//
// # The trade-off
//
// Sending a byte inline costs the cross-AZ price once for each follower in another AZ. Storing the byte is cheaper, but
// the bucket also charges for each request. The leader therefore collects records for some milliseconds, and writes them
// together. A longer wait saves requests and adds latency. The operator limits that latency with relay.latency_target,
// from which everything else is derived.
//
// # Terms
//
//   - An upload is the records that a leader has collected in one interval.
//   - A section is one partition's record batches in an upload.
//   - An object is what one write request stores. A large upload is divided among several objects.
//   - A pointer is a section's location, which a follower receives instead of the records.
//   - A replica fetcher is a thread on a follower that fetches some partitions from one leader. Each follower has
//     num.replica.fetchers of them for each leader.
//   - A hedged request is a second copy of a slow request. The first response wins.
//
// # Where to start
//
// [NewLoad] summarizes a leader's traffic. [Policy.Plan] chooses the interval and the layout of objects for that load,
// and predicts the requests per second. [Policy.Saved] converts such a prediction, or a real upload, into dollars.
//
// Sizes are in bytes, rates are per second, and money is in US dollars. Most counts are expected values, and therefore
// have the type float64. TestScale in report/plan/relaycost compares the model with a simulation of the daemon.
package costmodel
