package s3test

import (
	"encoding/xml"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"
)

// Kind is a kind of failure.
type Kind int

// Unless stated otherwise, nothing is stored or deleted.
const (
	None Kind = iota

	SlowDown      // 503 SlowDown
	Internal      // 500 InternalError
	BadGateway    // 502 with a body that is not S3's
	Conflict      // 409 ConditionalRequestConflict
	Aborted       // 409 OperationAborted
	SlowBody      // 400 RequestTimeout
	Denied        // 403 AccessDenied
	Moved         // 301 PermanentRedirect: the bucket is in another region
	SessionEnds   // 400 ExpiredToken, and every session is invalid from then on
	Reset         // the connection is reset after half of the body was read
	Hang          // no response until the client disconnects
	Lost          // the request is executed, but the connection is reset instead of a response
	LostThenHang  // the request is executed, but there is no response until the client disconnects
	SentTwice     // the request is executed twice, as by a proxy; the client gets the second response
	Slow          // the request is executed half a second late
	NoCondition   // PutObject: If-None-Match is ignored
	NoChecksum    // PutObject: the checksum is ignored
	Truncated     // the connection is reset in the middle of the response's body
	Flipped       // the response body has a single-bit error
	WrongRange    // the response has a range that starts one byte later
	NoRange       // the response has the whole object
	SomeThrottled // DeleteObjects: every other key fails with SlowDown
	SomeDenied    // DeleteObjects: every other key fails with AccessDenied
	SomeOmitted   // DeleteObjects: every other key is neither deleted nor mentioned

	BareBadRequest  // 400 without a body
	BareForbidden   // 403 without a body
	TooManyRequests // 429 TooManyRequests
	Throttling      // 400 Throttling, as from an S3-compatible server
	NotImplemented  // 501 NotImplemented
	Redirected      // 307 TemporaryRedirect
	OKWithError     // 200, but the body is an InternalError
	OKWithSlowDown  // 200, but the body is a SlowDown error after an XML declaration and white space
	OKTruncated     // 200, but the connection is reset in the middle of an error body
	ProxyPage       // 200 with an HTML page and its ETag, as from a proxy
	ProxyEmpty      // 200 without a body
	ProxyNotFound   // 404 with an HTML page

	// kindCount must remain the last constant.
	kindCount
)

// Kinds returns every kind of failure, and None.
func Kinds() []Kind {
	var kinds []Kind
	for kind := range kindCount {
		kinds = append(kinds, kind)
	}
	return kinds
}

// Fault makes the next requests fail, of one operation or of all.
type Fault struct {
	Op   string // "" means all
	Kind Kind
	// Containing, if it is set, limits the fault to the requests whose body contains it.
	Containing string
	// Times is how many requests fail; negative: all until Heal.
	Times int
}

// Inject adds faults. They are used in order.
func (s *Server) Inject(faults ...Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range faults {
		s.faults = append(s.faults, &f)
	}
}

// Failures returns the number of requests that have met a fault.
func (s *Server) Failures() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failures
}

// Heal removes the remaining faults and returns their number.
func (s *Server) Heal() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := len(s.faults)
	s.faults = nil
	return n
}

var errorResponses = map[Kind]apiError{
	SlowDown: {http.StatusServiceUnavailable, "SlowDown", "Please reduce your request rate."},
	Internal: {http.StatusInternalServerError, "InternalError", "We encountered an internal error."},
	Conflict: {http.StatusConflict, "ConditionalRequestConflict", "The conditional request cannot succeed now."},
	Aborted:  {http.StatusConflict, "OperationAborted", "A conflicting operation is in progress."},
	SlowBody: {http.StatusBadRequest, "RequestTimeout", "Your socket connection was not read from."},
	Denied:   {http.StatusForbidden, "AccessDenied", "Access Denied"},
	Moved:    {http.StatusMovedPermanently, "PermanentRedirect", "The bucket is in another region."},

	TooManyRequests: {http.StatusTooManyRequests, "TooManyRequests", "Please reduce your request rate."},
	Throttling:      {http.StatusBadRequest, "Throttling", "Rate exceeded."},
	NotImplemented:  {http.StatusNotImplemented, "NotImplemented", "A header implies an unsupported feature."},
	Redirected:      {http.StatusTemporaryRedirect, "TemporaryRedirect", "Use the temporary endpoint."},
	OKWithError:     {http.StatusOK, "InternalError", "We encountered an internal error."},
}

// pageStatuses has the status of each fault that responds with an HTML page.
var pageStatuses = map[Kind]int{BadGateway: http.StatusBadGateway, ProxyPage: http.StatusOK, ProxyNotFound: http.StatusNotFound}

// pass handles faults that do not execute the request. It reports whether to execute it.
func (s *Server) pass(w http.ResponseWriter, r *http.Request, q request, fault Kind) bool {
	if a, ok := errorResponses[fault]; ok {
		_, _ = io.Copy(io.Discard, r.Body)
		s.wait(r, q)
		if fault == Moved {
			w.Header().Set(regionHeader, OtherRegion)
		}
		a.write(w, r)
		return false
	}
	switch fault {
	case BadGateway, ProxyPage, ProxyNotFound:
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("ETag", `"page"`)
		w.WriteHeader(pageStatuses[fault])
		fmt.Fprint(w, "<html>no S3 here</html>")
	case ProxyEmpty:
		_, _ = io.Copy(io.Discard, r.Body)
	case BareBadRequest:
		_, _ = io.Copy(io.Discard, r.Body)
		w.WriteHeader(http.StatusBadRequest)
	case BareForbidden:
		_, _ = io.Copy(io.Discard, r.Body)
		w.WriteHeader(http.StatusForbidden)
	case OKWithSlowDown:
		_, _ = io.Copy(io.Discard, r.Body)
		fmt.Fprint(w, xml.Header, "  \n<Error><Code>SlowDown</Code><Message>Please wait.</Message></Error>")
	case OKTruncated:
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Length", "100")
		fmt.Fprint(w, xml.Header, "<Err")
		_ = http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	case SessionEnds:
		_, _ = io.Copy(io.Discard, r.Body)
		s.RevokeSessions()
		expired.write(w, r)
	case Reset:
		_, _ = io.CopyN(io.Discard, r.Body, r.ContentLength/2)
		reset(w)
	case Hang:
		_, _ = io.Copy(io.Discard, r.Body)
		s.hang(r)
		reset(w)
	case Slow:
		s.pause(r, slow)
		return true
	default:
		return true
	}
	return false
}

// respond sends the response, modified by the fault.
func (s *Server) respond(w http.ResponseWriter, r *http.Request, fault Kind, send func()) {
	switch fault {
	case Lost:
		reset(w)
	case LostThenHang:
		s.hang(r)
		reset(w)
	default:
		send()
	}
}

// slow is the delay of a Slow request.
const slow = 500 * time.Millisecond

func (s *Server) hang(r *http.Request) {
	select {
	case <-r.Context().Done():
	case <-s.closing.Done():
	}
}

// reset resets the connection, as after a crash.
func reset(w http.ResponseWriter) {
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = conn.Close()
}
