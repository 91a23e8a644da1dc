package config

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
)

// check collects the mistakes in a file, with their positions.
type check struct {
	path     string
	file     *ast.File
	zone     func(zoneURL string) error
	mistakes []mistake
}

// mistake is an error with its position in the file, if it has one.
type mistake struct {
	error
	line, column int
	at           string                // the YAML path, such as $.zones[2].url
	node         *ast.MappingValueNode // nil unless the YAML library could not read it
}

// err returns all mistakes in the order of the file, or nil.
func (ck *check) err() error {
	slices.SortStableFunc(ck.mistakes, func(a, b mistake) int {
		return cmp.Or(cmp.Compare(a.line, b.line), cmp.Compare(a.column, b.column))
	})
	var all []error
	for _, m := range ck.mistakes {
		all = append(all, m.error)
	}
	return errors.Join(all...)
}

var (
	clusterIDs = regexp.MustCompile(`^[A-Za-z0-9_-]{1,64}$`)
	zoneNames  = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9.-]{0,62}$`)
	listIndex  = regexp.MustCompile(`\[\d+\]`)
	headers    = regexp.MustCompile(`^([A-Za-z0-9-]+=[^,]*(,|$))*$`)
)

func (ck *check) config(c *Config) {
	ck.that(clusterIDs.MatchString(c.ClusterID), "$.cluster_id", c.ClusterID)
	ck.that(c.BrokerID >= 0, "$.broker_id", c.BrokerID)
	ck.zones(c)
	ck.that(c.Quorum > len(c.Zones)/2 && c.Quorum <= len(c.Zones), "$.quorum", c.Quorum)
	ck.that(c.Retention >= Duration(time.Minute), "$.retention", c.Retention)
	ck.listeners(c)
	ck.limits(c)
	ck.combine(c)
	ck.relay(c)
	ck.that(c.Timeouts.Write >= Duration(time.Millisecond), "$.timeouts.write", c.Timeouts.Write)
	ck.that(c.Timeouts.Read >= Duration(time.Millisecond), "$.timeouts.read", c.Timeouts.Read)
	ck.that(c.Timeouts.Copy > c.Timeouts.Write, "$.timeouts.copy", c.Timeouts.Copy,
		fmt.Sprintf("more than timeouts.write, %v, so that a failed append can be tried again", c.Timeouts.Write))
	ck.tracing(c.Tracing)
	ck.that(slices.Contains([]string{"debug", "info", "warn", "error"}, c.Log.Level), "$.log.level", c.Log.Level)
	ck.that(slices.Contains([]string{"text", "json"}, c.Log.Format), "$.log.format", c.Log.Format)
}

func (ck *check) zones(c *Config) {
	ck.that(len(c.Zones) > 0, "$.zones", "")
	names := map[string]bool{}
	var buckets []string
	for i, z := range c.Zones {
		at := fmt.Sprintf("$.zones[%d]", i)
		ck.that(zoneNames.MatchString(z.Name), at+".name", z.Name)
		ck.that(!names[capitals(z.Name)], at+".name", z.Name, "unique, ignoring case and treating - and . as _")
		ck.that(z.Name != archive, at+".name", z.Name, "another name: the archive has this one")
		buckets = ck.bucket(at+".url", z.URL, buckets, "a bucket that no other zone uses: two copies in one bucket are lost together")
		names[capitals(z.Name)] = true
	}
	if c.Archive != "" {
		ck.bucket("$.archive", c.Archive, buckets, "a bucket that no zone uses")
	}
	local := func(z Zone) bool { return z.Name == c.LocalZone }
	ck.that(len(c.Zones) == 0 || slices.ContainsFunc(c.Zones, local), "$.local_zone", c.LocalZone)
}

// bucket checks a store's URL, and adds its bucket to those that are used.
func (ck *check) bucket(at, storeURL string, used []string, alone string) []string {
	u, err := url.Parse(storeURL)
	shown := Redact(storeURL)
	ck.that(err == nil && u.Scheme != "", at, shown)
	if err != nil {
		return used
	}
	b := bucket(u)
	shared := slices.ContainsFunc(used, func(other string) bool { return overlap(b, other) })
	ck.that(!shared, at, shown, alone)
	if err := ck.zone(storeURL); err != nil {
		ck.that(false, at, shown, fmt.Sprintf("valid for its store: %v", Hide(err, storeURL)))
	}
	if shared {
		return used
	}
	return append(used, b)
}

// bucket returns what is lost together with a zone: its directory, or its whole bucket whatever the prefix.
func bucket(u *url.URL) string {
	if u.Scheme == "file" {
		return path.Clean(u.Path)
	}
	return u.Scheme + "://" + u.Host + "?" + u.Query().Get("endpoint")
}

// overlap reports whether a and b are the same bucket, or one directory contains the other.
func overlap(a, b string) bool {
	return a == b || strings.HasPrefix(a, strings.TrimRight(b, "/")+"/") || strings.HasPrefix(b, strings.TrimRight(a, "/")+"/")
}

func (ck *check) listeners(c *Config) {
	u, err := url.Parse(c.Listen)
	switch {
	case unixSocket(c.Listen):
		ck.socketPath("$.listen", c.Listen)
		ck.that(!c.TLS.Enabled() || c.Relay.Listen != "", "$.tls.certificate", c.TLS.Certificate,
			"omitted without relay.listen: a unix socket needs no TLS")
	case err == nil && u.Scheme == "tcp":
		ck.that(port(u.Host), "$.listen", c.Listen)
		ck.that(c.TLS.Enabled() || loopback(u.Host), "$.listen", c.Listen,
			"a loopback address such as tcp://127.0.0.1:9476, unless tls.certificate, tls.key and tls.ca are set")
	default:
		ck.that(false, "$.listen", c.Listen)
	}
	if c.TLS.Enabled() {
		const all = "a PEM file: set certificate, key and ca together"
		ck.that(c.TLS.Certificate != "", "$.tls.certificate", "", all)
		ck.that(c.TLS.Key != "", "$.tls.key", "", all)
		ck.that(c.TLS.CA != "", "$.tls.ca", "", all)
	}
	ck.that(c.Socket.Mode&^0o770 == 0 && c.Socket.Mode&0o600 == 0o600, "$.socket.mode", c.Socket.Mode)
	ck.that(c.MetricsListen == "" || port(c.MetricsListen), "$.metrics_listen", c.MetricsListen)
	ck.that(c.AdminListen == "" || unixSocket(c.AdminListen), "$.admin_listen", c.AdminListen)
	ck.socketPath("$.admin_listen", c.AdminListen)
	ck.that(c.AdminListen == "" || c.AdminListen != c.Listen, "$.admin_listen", c.AdminListen, "a different socket than listen")
}

func (ck *check) limits(c *Config) {
	const most = 1 << 30
	ck.that(c.Limits.CopyBytes >= 64<<10 && c.Limits.CopyBytes <= most, "$.limits.copy_bytes", c.Limits.CopyBytes)
	least := fmt.Sprintf("at least limits.copy_bytes, %v", c.Limits.CopyBytes)
	ck.that(c.Limits.InflightBytes >= c.Limits.CopyBytes, "$.limits.inflight_bytes", c.Limits.InflightBytes, least)
	ck.that(c.Limits.StragglerBytes >= c.Limits.CopyBytes, "$.limits.straggler_bytes", c.Limits.StragglerBytes, least)
	ck.that(c.Limits.Connections >= 2 && c.Limits.Connections <= 1024, "$.limits.connections", c.Limits.Connections)
	ck.that(c.Combine.FrameBytes >= 4<<10 && c.Combine.FrameBytes <= most, "$.combine.frame_bytes", c.Combine.FrameBytes)
}

func (ck *check) combine(c *Config) {
	ck.that(c.Combine.Lanes >= 1 && c.Combine.Lanes <= 256, "$.combine.lanes", c.Combine.Lanes)
	ck.that(c.Combine.Linger <= Duration(time.Second), "$.combine.linger", c.Combine.Linger)
	ck.that(c.Combine.MaxFramesPerObject >= 1 && c.Combine.MaxFramesPerObject <= 10000, "$.combine.max_frames_per_object", c.Combine.MaxFramesPerObject)
	ck.that(c.Combine.MaxObjectSize >= c.Combine.FrameBytes, "$.combine.max_object_size", c.Combine.MaxObjectSize,
		fmt.Sprintf("at least combine.frame_bytes, %v", c.Combine.FrameBytes))
	ck.that(c.Combine.ObjectAge >= Duration(time.Second), "$.combine.object_age", c.Combine.ObjectAge)
	ck.that(c.Pool.MinDepth >= 1, "$.pool.min_depth", c.Pool.MinDepth)
	ck.that(c.Pool.MaxDepth >= c.Pool.MinDepth && c.Pool.MaxDepth <= 4096, "$.pool.max_depth", c.Pool.MaxDepth,
		fmt.Sprintf("pool.min_depth, %d, to 4096", c.Pool.MinDepth))
	ck.that(c.Pool.LoadConcurrency >= 1 && c.Pool.LoadConcurrency <= 1024, "$.pool.load_concurrency",
		c.Pool.LoadConcurrency)
	ck.that(c.Pool.MaxItemAge >= Duration(time.Second), "$.pool.max_item_age", c.Pool.MaxItemAge)
}

func (ck *check) relay(c *Config) {
	r := c.Relay
	u, err := url.Parse(r.Listen)
	ck.that(r.Listen == "" || err == nil && u.Scheme == "tcp" && u.Path == "" && numbered(u.Port()), "$.relay.listen", r.Listen)
	ck.that(r.Listen == "" || unixSocket(c.Listen), "$.relay.listen", r.Listen,
		"omitted unless listen is a unix socket: the relay has to know which process is the broker")
	ck.that(r.RequestsPerSecond >= 1 && r.RequestsPerSecond <= 10000, "$.relay.requests_per_second", r.RequestsPerSecond)
	ck.that(r.MinObjectSize >= 1<<10 && r.MinObjectSize <= 64<<20, "$.relay.min_object_size", r.MinObjectSize)
	ck.that(r.Linger <= Duration(time.Second), "$.relay.linger", r.Linger)
	ck.that(r.StoreTimeout >= Duration(time.Millisecond) && r.StoreTimeout <= Duration(5*time.Second),
		"$.relay.store_timeout", r.StoreTimeout)
	ck.that(r.BufferSize >= 16<<20, "$.relay.buffer_size", r.BufferSize)
	ck.that(r.MinObjectSize <= r.BufferSize, "$.relay.min_object_size", r.MinObjectSize,
		fmt.Sprintf("at most relay.buffer_size, %v: responses wait until an object is full", r.BufferSize))
	_, err = r.Subjects()
	ck.that(err == nil, "$.relay.peer_subjects", r.PeerSubjects, fmt.Sprintf("a regular expression (%v)", err))
	ck.that(r.PeerSubjects == "" || c.TLS.Enabled(), "$.relay.peer_subjects", r.PeerSubjects,
		"omitted unless tls.certificate, tls.key and tls.ca are set")
	if _, metrics, err := net.SplitHostPort(c.MetricsListen); err == nil && r.Listen != "" {
		ck.that(u == nil || u.Port() != metrics, "$.relay.listen", r.Listen, "a different port than metrics_listen")
	}
}

func (ck *check) tracing(t Tracing) {
	u, err := url.Parse(t.Endpoint)
	ck.that(t.Endpoint == "" || err == nil && (u.Scheme == "http" || u.Scheme == "https") && port(u.Host) &&
		strings.Trim(u.Path, "/") == "", "$.tracing.endpoint", t.Endpoint)
	ck.that(t.SampleRatio >= 0 && t.SampleRatio <= 1, "$.tracing.sample_ratio", t.SampleRatio)
	ck.that(headers.MatchString(t.Headers), "$.tracing.headers", "(secret)")
}

// unixSocket reports whether addr is unix:///absolute/path.
func unixSocket(addr string) bool {
	u, err := url.Parse(addr)
	return err == nil && u.Scheme == "unix" && u.Host == "" && strings.HasPrefix(u.Path, "/")
}

// MaxSocketPath is Linux's limit for the path of a unix socket, in bytes.
const MaxSocketPath = 107

func (ck *check) socketPath(at, addr string) {
	path := strings.TrimPrefix(addr, "unix://")
	ck.that(len(path) <= MaxSocketPath, at, addr,
		fmt.Sprintf("shorter: a socket's path has at most %d bytes, this one has %d", MaxSocketPath, len(path)))
}

// numbered reports whether port is a valid port number.
func numbered(port string) bool {
	_, err := strconv.ParseUint(port, 10, 16)
	return err == nil
}

func port(addr string) bool {
	_, p, err := net.SplitHostPort(addr)
	return err == nil && p != ""
}

func loopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	ip := net.ParseIP(host)
	return err == nil && port(addr) && (host == "localhost" || ip != nil && ip.IsLoopback())
}

// that records a mistake unless ok. The message says what is valid: valid, or Valid of the key. It records only the
// first mistake of a key, or of keys that depend on each other, since the others may follow from it.
func (ck *check) that(ok bool, at string, value any, valid ...string) {
	if ok {
		return
	}
	must := strings.Join(valid, "")
	if k, found := key(at); must == "" && found {
		must = k.Valid
	}
	if ck.follows(at, must) {
		return
	}
	name := strings.TrimPrefix(at, "$.")
	line, col, found := ck.position(at)
	text := fmt.Sprintf("%s: %q: must be %s", name, fmt.Sprint(value), must)
	if !found {
		line, col = ck.parent(at)
		if v := fmt.Sprint(value); v != "" && v != "-1" {
			text = fmt.Sprintf("%s: %q (not in the file): must be %s", name, v, must)
		} else {
			text = fmt.Sprintf("%s is missing: must be %s", name, must)
		}
	}
	ck.mistakes = append(ck.mistakes, mistake{
		error: fmt.Errorf("%s:%d:%d: %s", ck.path, line, col, text), line: line, column: col, at: at,
	})
}

// follows reports whether a mistake may follow from a recorded one: of the same key, of its section, or of a key that
// must names.
func (ck *check) follows(at, must string) bool {
	return slices.ContainsFunc(ck.mistakes, func(m mistake) bool {
		if m.at == "" {
			return false
		}
		named := regexp.MustCompile(`\b` + regexp.QuoteMeta(strings.TrimPrefix(m.at, "$.")) + `\b`)
		return at == m.at || strings.HasPrefix(at, m.at+".") || strings.HasPrefix(at, m.at+"[") || named.MatchString(must)
	})
}

// parent returns the position of the section that a missing key belongs to.
func (ck *check) parent(at string) (line, col int) {
	for i := strings.LastIndexAny(at, ".["); i > 0; i = strings.LastIndexAny(at, ".[") {
		at = at[:i]
		if line, col, found := ck.position(at); found && at != "$" {
			return line, col
		}
	}
	return 1, 1
}

func (ck *check) position(at string) (line, col int, found bool) {
	p, err := yaml.PathString(at)
	if err != nil {
		return 0, 0, false
	}
	node, err := p.FilterFile(ck.file)
	if err != nil || node == nil || node.GetToken() == nil {
		return 0, 0, false
	}
	pos := node.GetToken().Position
	return pos.Line, pos.Column, true
}
