package azurite

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
)

// Fault is a failure of one request.
type Fault int

// Unless stated otherwise, nothing is stored or deleted.
const (
	None         Fault = iota
	Busy               // 503 ServerBusy
	Internal           // 500 InternalError
	Reset              // the connection is closed without a response
	Hang               // no response until the client disconnects
	Lost               // the request is executed, but the connection is closed without a response
	DropResponse       // the request is executed, but there is no response until the client disconnects
	Duplicated         // the request is executed twice; the client gets the second response
	Flipped            // the request body has a single-bit error
	Truncated          // the connection is closed in the middle of the response's body
)

// Op is a kind of request.
type Op int

// The operations of the Azure backend.
const (
	Create Op = iota
	Append
	Read
	List
	Delete
)

// Proxy forwards requests and injects faults. It is safe for concurrent use.
type Proxy struct {
	server   *httptest.Server
	upstream *httputil.ReverseProxy

	mu     sync.Mutex
	faults map[Op][]Fault
	down   map[string]bool
}

func startProxy(address string) *Proxy {
	target := &url.URL{Scheme: "http", Host: address}
	p := &Proxy{
		upstream: &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) }},
		faults:   map[Op][]Fault{}, down: map[string]bool{},
	}
	p.upstream.ErrorHandler = func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }
	p.server = httptest.NewServer(p)
	return p
}

// Inject makes the next requests of a kind fail, one for each fault.
func (p *Proxy) Inject(op Op, faults ...Fault) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.faults[op] = append(p.faults[op], faults...)
}

// ClearFaults discards the pending faults.
func (p *Proxy) ClearFaults() {
	p.mu.Lock()
	defer p.mu.Unlock()
	clear(p.faults)
}

// Blackhole makes every request to an account hang until Heal.
func (p *Proxy) Blackhole(account string) { p.setDown(account, true) }

// Heal ends the account's outage. Requests that are already hanging are not released.
func (p *Proxy) Heal(account string) { p.setDown(account, false) }

func (p *Proxy) setDown(account string, down bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.down[account] = down
}

func (p *Proxy) fault(r *http.Request) Fault {
	p.mu.Lock()
	defer p.mu.Unlock()
	account, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	if p.down[account] {
		return Hang
	}
	op := opOf(r)
	if len(p.faults[op]) == 0 {
		return None
	}
	next := p.faults[op][0]
	p.faults[op] = p.faults[op][1:]
	return next
}

func opOf(r *http.Request) Op {
	switch comp := r.URL.Query().Get("comp"); {
	case comp == "appendblock":
		return Append
	case comp == "list":
		return List
	case r.Method == http.MethodPut:
		return Create
	case r.Method == http.MethodDelete:
		return Delete
	}
	return Read
}

func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	fault := p.fault(r)
	if fault == None {
		p.upstream.ServeHTTP(w, r)
		return
	}
	// net/http detects a client disconnect only after the body has been read.
	body, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	if fault == Flipped {
		body[len(body)/2] ^= 1
	}
	if fault == Lost || fault == DropResponse || fault == Duplicated {
		p.send(httptest.NewRecorder(), r, body)
	}
	switch fault {
	case Busy:
		reject(w, http.StatusServiceUnavailable, "ServerBusy")
	case Internal:
		reject(w, http.StatusInternalServerError, "InternalError")
	case Hang, DropResponse:
		<-r.Context().Done()
	case Reset, Lost:
		panic(http.ErrAbortHandler)
	case Truncated:
		p.send(&truncatingWriter{ResponseWriter: w}, r, body)
	default:
		p.send(w, r, body)
	}
}

func (p *Proxy) send(w http.ResponseWriter, r *http.Request, body []byte) {
	r.Body = io.NopCloser(bytes.NewReader(body))
	p.upstream.ServeHTTP(w, r)
}

func reject(w http.ResponseWriter, status int, code string) {
	w.Header().Set("X-Ms-Error-Code", code)
	w.WriteHeader(status)
}

// close does not wait for hanging requests, unlike [httptest.Server.Close].
func (p *Proxy) close() { _ = p.server.Config.Close() }

// truncatingWriter aborts the connection halfway through the first write.
type truncatingWriter struct{ http.ResponseWriter }

func (w *truncatingWriter) Write(b []byte) (int, error) {
	_, _ = w.ResponseWriter.Write(b[:len(b)/2])
	_ = http.NewResponseController(w.ResponseWriter).Flush()
	panic(http.ErrAbortHandler)
}
