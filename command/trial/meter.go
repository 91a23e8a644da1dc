package trial

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/cost"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/relay/buffer"
)

// operation is a kind of request, as named in the report.
type operation string

const (
	opCreate operation = "create"
	opPut    operation = "put"
	opGet    operation = "get"
	opList   operation = "list"
	opDelete operation = "delete"
	// opFetch is a follower's read of a Fetch response's pointers. It consists of one or more GETs, and has a shorter
	// timeout than they have.
	opFetch operation = "fetch"
)

// errorKey identifies a row of the report's errors.
type errorKey struct {
	operation operation
	code      string
}

// meter measures bucket requests. The zero value is ready for concurrent use.
type meter struct {
	// puts and gets hold the latencies of the successful requests.
	puts histogram
	gets histogram

	mu sync.Mutex
	// usage includes failed requests, because they may be billed.
	usage  cost.Usage
	errors map[errorKey]int
}

func (m *meter) addPut(bytes int, elapsed time.Duration, err error) {
	if err == nil {
		m.puts.add(elapsed)
	}
	m.addError(opPut, err)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.usage[cost.Writes]++
	m.usage[cost.Written] += float64(bytes)
}

func (m *meter) addGet(bytes int, elapsed time.Duration, err error) {
	if err == nil {
		m.gets.add(elapsed)
	}
	m.addError(opGet, err)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.usage[cost.Reads]++
	m.usage[cost.Read] += float64(bytes)
}

// addError counts err, unless it is nil or the trial itself has canceled the request.
func (m *meter) addError(op operation, err error) {
	if err == nil || errors.Is(err, context.Canceled) {
		return
	}
	key := errorKey{operation: op, code: errorCode(err)}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.errors == nil {
		m.errors = map[errorKey]int{}
	}
	m.errors[key]++
}

// clearErrors forgets the errors so far.
func (m *meter) clearErrors() {
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.errors)
}

func (m *meter) totalUsage() cost.Usage {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.usage
}

// errorCounts returns the sums of the meters' errors, sorted by operation and code.
func errorCounts(meters ...*meter) []ErrorCount {
	sums := map[errorKey]int{}
	for _, m := range meters {
		m.mu.Lock()
		for key, count := range m.errors {
			sums[key] += count
		}
		m.mu.Unlock()
	}
	rows := []ErrorCount{}
	for key, count := range sums {
		rows = append(rows, ErrorCount{Operation: string(key.operation), Code: key.code, Count: count})
	}
	slices.SortFunc(rows, func(a, b ErrorCount) int {
		return cmp.Or(cmp.Compare(a.Operation, b.Operation), cmp.Compare(a.Code, b.Code))
	})
	return rows
}

// errorClasses names the errors that all backends have in common. The first match applies.
var errorClasses = []struct {
	err  error
	name string
}{
	{frame.ErrAuthentication, "corrupt"},
	{buffer.ErrExhausted, "buffer_full"},
	{backends.ErrThrottled, "throttled"},
	{backends.ErrDenied, "denied"},
	{backends.ErrNotFound, "not_found"},
	{backends.ErrExists, "exists"},
	{backends.ErrRange, "range"},
	{backends.ErrChecksum, "checksum"},
	{context.DeadlineExceeded, "timeout"},
}

// publishedS3Codes lists the S3 error codes that a report may contain. A server can send any text as a code.
var publishedS3Codes = []string{
	"AccessDenied", "BadDigest", "BadRequest", "ConditionalRequestConflict", "ExpiredToken", "IncompleteBody",
	"InternalError", "InvalidAccessKeyId", "InvalidRequest", "InvalidToken", "NoSuchBucket", "NoSuchKey",
	"OperationAborted", "PermanentRedirect", "PreconditionFailed", "RequestTimeTooSkewed", "RequestTimeout",
	"ServiceUnavailable", "SignatureDoesNotMatch", "SlowDown",
}

// errorCode classifies an error, for example as "throttled, HTTP 503, SlowDown". The result consists only of constants
// and numbers, because the text of an error names buckets, keys and hosts.
func errorCode(err error) string {
	code := "other"
	for _, class := range errorClasses {
		if errors.Is(err, class.err) {
			code = class.name
			break
		}
	}
	if httpStatus(err) > 0 {
		code += fmt.Sprintf(", HTTP %d", httpStatus(err))
	}
	var s3Error interface{ ErrorCode() string }
	if errors.As(err, &s3Error) && slices.Contains(publishedS3Codes, s3Error.ErrorCode()) {
		code += ", " + s3Error.ErrorCode()
	}
	grpcCode := status.Code(err)
	if grpcCode != codes.Unknown {
		code += ", gRPC " + grpcCode.String()
	}
	return code
}

// httpStatus returns the status of the S3 response that caused err, or 0 if there was none.
func httpStatus(err error) int {
	var response interface{ HTTPStatusCode() int }
	if errors.As(err, &response) {
		return response.HTTPStatusCode()
	}
	return 0
}

// histogramGrowth is the ratio between the latencies of two adjacent bins. Percentiles are thus accurate to 0.5 %, and
// latencies from a microsecond to an hour need at most 2,200 bins.
const histogramGrowth = 1.01

// histogram collects any number of latencies in bounded memory. The zero value is ready for concurrent use.
type histogram struct {
	mu sync.Mutex
	// bins maps i to the number of latencies that are nearest to histogramGrowth^i microseconds.
	bins  map[int]int
	count int
}

func (h *histogram) add(latency time.Duration) {
	micros := float64(max(latency.Microseconds(), 1))
	bin := int(math.Round(math.Log(micros) / math.Log(histogramGrowth)))
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.bins == nil {
		h.bins = map[int]int{}
	}
	h.bins[bin]++
	h.count++
}

func (h *histogram) distribution() Distribution {
	h.mu.Lock()
	defer h.mu.Unlock()
	return Distribution{
		Count: h.count,
		P50:   h.quantile(0.5),
		P90:   h.quantile(0.9),
		P99:   h.quantile(0.99),
		Max:   h.quantile(1),
	}
}

// quantile returns the latency, in milliseconds, that the given fraction of the samples does not exceed. It returns 0
// if there are no samples. The caller holds mu.
func (h *histogram) quantile(fraction float64) float64 {
	seen := 0
	for _, bin := range slices.Sorted(maps.Keys(h.bins)) {
		seen += h.bins[bin]
		if float64(seen) >= fraction*float64(h.count) {
			micros := math.Pow(histogramGrowth, float64(bin))
			return math.Round(micros) / 1000
		}
	}
	return 0
}
