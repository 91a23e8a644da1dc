package trial

import (
	"regexp"
	"runtime"
	"strings"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/backends/registry"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/cost"
	"github.com/walbridge/walbridge/server/relay/health"
)

// Outcome is how a trial ended.
type Outcome string

// The outcomes of a trial.
const (
	// Completed means that the load ran for the whole duration. It does not mean that the results are good.
	Completed Outcome = "completed"
	// RouteRejected means that no request was sent, because the route check found a problem.
	RouteRejected Outcome = "route_rejected"
	// CheckFailed means that a bucket lacks a permission or violates the storage semantics.
	CheckFailed Outcome = "check_failed"
	// LoadFailed means that no record was relayed because of errors or timeouts, or that the latency samples failed.
	LoadFailed Outcome = "load_failed"
	// Interrupted means that a signal ended the trial early.
	Interrupted Outcome = "interrupted"
)

// Report is the result of a trial, and its JSON output. Fields may be added, but not changed.
//
// Users publish reports, so a report must never contain an identifier. Every string in it is a constant of this
// program, or a public name of a cloud's region or AZ. Never add a field that holds text from the configuration, a
// server or an error.
type Report struct {
	Version string  `json:"version"`
	Outcome Outcome `json:"outcome"`

	// Class, Passed and Latencies are the fields that `walbridge savings --latencies` reads.
	Class     cost.Class            `json:"storage_class"`
	Passed    bool                  `json:"passed"`
	Latencies []latency.Measurement `json:"latencies"`

	// Arch and CPUs describe the host.
	Arch string `json:"arch"`
	CPUs int    `json:"cpus"`
	// Route is the most severe verdict of the route check, which examines the network path to the buckets.
	Route backends.Verdict `json:"route"`
	// Buckets starts with the bucket that received the load.
	Buckets []BucketInfo `json:"buckets"`

	RequestedBytesPerSecond float64 `json:"requested_bytes_per_second"`
	LatencyTargetMillis     int64   `json:"latency_target_ms"`
	// Load is nil if the trial ended before its first record.
	Load *Load `json:"load"`
	// Errors omits the attempts that a backend has repeated successfully.
	Errors []ErrorCount `json:"errors"`

	// Bill is what this trial adds to the bill.
	Bill []BillLine `json:"bill"`
	// PricesAssumed reports whether some prices are unknown, so that those of AWS us-east-1 were used.
	PricesAssumed bool `json:"prices_assumed"`
	// ObjectsRemain reports whether the deletion of the trial's objects failed.
	ObjectsRemain bool `json:"objects_remain"`
}

// BucketInfo describes a bucket without identifying it.
type BucketInfo struct {
	// Backend is the scheme of the bucket's URL.
	Backend string `json:"backend"`
	// Region and ZoneID are set if the URL has an AWS region or AZ ID.
	Region string `json:"region,omitempty"`
	ZoneID string `json:"zone_id,omitempty"`
	// Checks is the most severe verdict of the bucket's checks.
	Checks backends.Verdict `json:"checks"`
}

// Load holds the measurements of the relay.
type Load struct {
	Seconds float64 `json:"seconds"`
	// BytesPerSecond is the produce rate that the host generated.
	BytesPerSecond float64 `json:"bytes_per_second"`
	// CPUCores is the mean CPU use of the leader's and both followers' relays together.
	CPUCores float64 `json:"cpu_cores"`
	// HostOverloaded reports whether the host could not generate the requested rate, or had almost no idle CPU. The
	// latencies and the inline share then describe the host, and not the bucket.
	HostOverloaded bool `json:"host_overloaded"`

	// Put and Get are the latencies of the relay's successful requests.
	Put Distribution `json:"put_ms"`
	Get Distribution `json:"get_ms"`
	// Delay is the time from a record batch's append until a follower has it. It excludes the brokers' own work and the
	// network between them.
	Delay Distribution `json:"delay_ms"`

	// InlineShare is the fraction of the replicated bytes that would have crossed AZs. InlineShares divides it by reason.
	InlineShare  float64                   `json:"inline_share"`
	InlineShares map[health.Reason]float64 `json:"inline_shares"`
	// DollarsPerGB and StockDollarsPerGB are the costs of replicating one produced GB, with and without the relay.
	DollarsPerGB      float64 `json:"dollars_per_gb"`
	StockDollarsPerGB float64 `json:"stock_dollars_per_gb"`
}

// Distribution summarizes Count latencies, in milliseconds.
type Distribution struct {
	Count int     `json:"count"`
	P50   float64 `json:"p50"`
	P90   float64 `json:"p90"`
	P99   float64 `json:"p99"`
	Max   float64 `json:"max"`
}

// ErrorCount is the number of operations of one kind that failed in the same way.
type ErrorCount struct {
	Operation string `json:"operation"`
	Code      string `json:"code"`
	Count     int    `json:"count"`
}

// BillLine is a charge at list prices.
type BillLine struct {
	Item string `json:"item"`
	// UsageType is the item's name in AWS Cost Explorer, without the region's prefix. Other backends have none.
	UsageType string  `json:"usage_type,omitempty"`
	Quantity  float64 `json:"quantity"`
	Unit      string  `json:"unit"`
	Dollars   float64 `json:"dollars"`
}

// newReport returns a report with everything that is known before the trial starts.
func (t *Trial) newReport() *Report {
	report := &Report{
		Version:                 t.opts.Version,
		Class:                   t.opts.Storage.Class,
		Latencies:               []latency.Measurement{},
		Arch:                    runtime.GOARCH,
		CPUs:                    runtime.GOMAXPROCS(0),
		RequestedBytesPerSecond: t.opts.Rate,
		LatencyTargetMillis:     t.policy.Target.Milliseconds(),
		PricesAssumed:           t.hasAssumedPrices(),
	}
	for _, z := range t.zones {
		report.Buckets = append(report.Buckets, describeBucket(z))
	}
	return report
}

// These patterns match only AWS's public names. An S3-compatible server can have a region with any name.
var (
	awsRegion = regexp.MustCompile(`^[a-z]{2}(-gov)?-(north|south|east|west|central){1,2}-\d$`)
	awsZoneID = regexp.MustCompile(`^[a-z]{2}g?[nsewc]{1,2}\d-az\d$`)
)

func describeBucket(z config.Zone) BucketInfo {
	info := BucketInfo{Checks: backends.Skipped}
	location, err := registry.Parse(z.URL)
	if err != nil {
		return info
	}
	scheme, _, _ := strings.Cut(z.URL, ":") // Parse accepts only the schemes of the backends.
	info.Backend = strings.ToLower(scheme)
	if awsRegion.MatchString(location.Region) {
		info.Region = location.Region
	}
	if awsZoneID.MatchString(location.ZoneID) {
		info.ZoneID = location.ZoneID
	}
	return info
}
