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
	"strings"
	"time"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"

	"github.com/walbridge/walbridge/backends"
)

// validator collects the errors in a configuration file.
type validator struct {
	path string
	file *ast.File
	zone func(zoneURL string) error
	errs []keyError
}

// keyError is an error with its position in the file, if it has one.
type keyError struct {
	error
	line, column int
	at           string                // the YAML path, such as $.zones[2].url
	node         *ast.MappingValueNode // nil unless the YAML library could not read it
}

// err returns all errors in file order, or nil.
func (v *validator) err() error {
	slices.SortStableFunc(v.errs, func(a, b keyError) int {
		return cmp.Or(cmp.Compare(a.line, b.line), cmp.Compare(a.column, b.column))
	})
	var all []error
	for _, m := range v.errs {
		all = append(all, m.error)
	}
	return errors.Join(all...)
}

var (
	zoneNames = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9.-]{0,62}$`)
	listIndex = regexp.MustCompile(`\[\d+\]`)
	headers   = regexp.MustCompile(`^([A-Za-z0-9-]+=[^,]*(,|$))*$`)
)

func (v *validator) checkConfig(c *Config) {
	v.require(c.ClusterID == "" || clusterIDs.MatchString(c.ClusterID), "$.cluster_id", c.ClusterID)
	v.require(c.BrokerID >= -1, "$.broker_id", c.BrokerID)
	v.checkZones(c)
	v.require(c.Quorum > len(c.Zones)/2 && c.Quorum <= len(c.Zones), "$.quorum", c.Quorum)
	v.require(c.Retention >= Duration(time.Minute), "$.retention", c.Retention)
	v.checkListeners(c)
	v.checkLimits(c)
	v.checkCombine(c)
	v.checkRelay(c)
	v.require(c.Timeouts.Write >= Duration(time.Millisecond), "$.timeouts.write", c.Timeouts.Write)
	v.require(c.Timeouts.Read >= Duration(time.Millisecond), "$.timeouts.read", c.Timeouts.Read)
	v.require(c.Timeouts.Copy > c.Timeouts.Write, "$.timeouts.copy", c.Timeouts.Copy,
		fmt.Sprintf("more than timeouts.write, %v, so that a failed append can be retried", c.Timeouts.Write))
	v.checkTracing(c.Tracing)
	v.require(slices.Contains([]string{"debug", "info", "warn", "error"}, c.Log.Level), "$.log.level", c.Log.Level)
	v.require(slices.Contains([]string{"text", "json"}, c.Log.Format), "$.log.format", c.Log.Format)
}

func (v *validator) checkZones(c *Config) {
	v.require(len(c.Zones) > 0, "$.zones", "")
	names := map[string]bool{}
	var buckets []string
	for i, z := range c.Zones {
		at := fmt.Sprintf("$.zones[%d]", i)
		v.require(zoneNames.MatchString(z.Name), at+".name", z.Name)
		v.require(!names[envName(z.Name)], at+".name", z.Name, "unique, ignoring case and treating - and . as _")
		v.require(z.Name != ArchiveName, at+".name", z.Name, "a different name: it is reserved for the archive")
		buckets = v.checkBucket(at+".url", z.URL, buckets,
			"a bucket that no other zone uses, so that zones fail independently")
		names[envName(z.Name)] = true
	}
	v.checkPlacement(c.Zones)
	if c.Archive != "" {
		v.checkBucket("$.archive", c.Archive, buckets, "a bucket that no zone uses")
		v.require(s3Name(c.Archive).ZoneID == "", "$.archive", backends.RedactURL(c.Archive),
			"a regional bucket: the archive has the only copy, and a directory bucket does not survive the loss of its AZ")
	}
	local := func(z Zone) bool { return z.Name == c.LocalZone }
	v.require(c.LocalZone == "" || len(c.Zones) == 0 || slices.ContainsFunc(c.Zones, local), "$.local_zone", c.LocalZone)
}

// checkPlacement compares the AZ and the region in each bucket's name with its zone's name and the other buckets.
func (v *validator) checkPlacement(zones []Zone) {
	for i, z := range zones {
		name := s3Name(z.URL)
		at, shown := fmt.Sprintf("$.zones[%d].url", i), backends.RedactURL(z.URL)
		v.require(!name.Contradicts(z.Name), at, shown,
			fmt.Sprintf("a bucket in %s, but its name says %s", z.Name, cmp.Or(name.ZoneID, name.RegionCode)))
		for _, earlier := range zones[:i] {
			other := s3Name(earlier.URL)
			v.require(name.ZoneID == "" || name.ZoneID != other.ZoneID, at, shown, fmt.Sprintf(
				"in another AZ than the bucket of %s, so that zones fail independently; both are in %s", earlier.Name, name.ZoneID))
			v.require(name.RegionCode == "" || other.RegionCode == "" || name.RegionCode == other.RegionCode, at, shown,
				fmt.Sprintf("in the same region as the bucket of %s: traffic between regions is charged", earlier.Name))
		}
	}
}

// s3Name returns the facts in the name of an S3 bucket, and none for any other URL.
func s3Name(bucketURL string) (name backends.S3Name) {
	if u, err := url.Parse(bucketURL); err == nil && u.Scheme == "s3" {
		name, _ = backends.ParseS3Name(u.Host) // checkBucket reports the error.
	}
	return name
}

// checkBucket validates a bucket URL and appends its failure domain to used.
func (v *validator) checkBucket(at, storeURL string, used []string, uniqueHint string) []string {
	u, err := url.Parse(storeURL)
	shown := backends.RedactURL(storeURL)
	v.require(!strings.HasPrefix(strings.TrimPrefix(storeURL, "s3://"), "arn:"), at, shown,
		"s3:// and the name or alias of a bucket or access point, not its ARN")
	v.require(err == nil && u.Scheme != "", at, shown)
	if err != nil {
		return used
	}
	b := failureDomain(u)
	shared := slices.ContainsFunc(used, func(other string) bool { return overlap(b, other) })
	v.require(!shared, at, shown, uniqueHint)
	if err := v.zone(storeURL); err != nil {
		v.require(false, at, shown, fmt.Sprintf("a valid bucket URL: %v", backends.RedactError(err, storeURL)))
	}
	if shared {
		return used
	}
	return append(used, b)
}

// failureDomain identifies the directory or the bucket of a URL, ignoring any key prefix.
func failureDomain(u *url.URL) string {
	if u.Scheme == "file" {
		return path.Clean(u.Path)
	}
	return u.Scheme + "://" + u.Host + "?" + u.Query().Get("endpoint")
}

// overlap reports whether a and b are the same bucket, or one directory contains the other.
func overlap(a, b string) bool {
	return a == b || strings.HasPrefix(a, strings.TrimRight(b, "/")+"/") ||
		strings.HasPrefix(b, strings.TrimRight(a, "/")+"/")
}

func (v *validator) checkListeners(c *Config) {
	v.require(isUnixSocket(c.Listen), "$.listen", c.Listen)
	v.checkSocketPath("$.listen", c.Listen)
	v.require(c.Socket.Mode&^0o770 == 0 && c.Socket.Mode&0o600 == 0o600, "$.socket.mode", c.Socket.Mode)
	v.require(c.MetricsListen == "" || hasPort(c.MetricsListen), "$.metrics_listen", c.MetricsListen)
	v.require(c.AdminListen == "" || isUnixSocket(c.AdminListen), "$.admin_listen", c.AdminListen)
	v.checkSocketPath("$.admin_listen", c.AdminListen)
	v.require(c.AdminListen == "" || c.AdminListen != c.Listen, "$.admin_listen", c.AdminListen,
		"a different socket than listen")
}

func (v *validator) checkLimits(c *Config) {
	const maxSize = 1 << 30
	v.require(c.Limits.CopyBytes >= 64<<10 && c.Limits.CopyBytes <= maxSize, "$.limits.copy_bytes", c.Limits.CopyBytes)
	v.require(c.Limits.InflightBytes >= c.Limits.CopyBytes, "$.limits.inflight_bytes",
		c.Limits.InflightBytes, fmt.Sprintf("at least limits.copy_bytes, %v", c.Limits.CopyBytes))
	v.require(c.Limits.Connections >= 2 && c.Limits.Connections <= 1024, "$.limits.connections", c.Limits.Connections)
}

func (v *validator) checkCombine(c *Config) {
	v.require(c.Combine.Linger <= Duration(time.Second), "$.combine.linger", c.Combine.Linger)
	v.require(c.Combine.MaxFramesPerObject >= 1 && c.Combine.MaxFramesPerObject <= 10000,
		"$.combine.max_frames_per_object", c.Combine.MaxFramesPerObject)
	v.require(c.Combine.ObjectAge >= Duration(time.Second), "$.combine.object_age", c.Combine.ObjectAge)
	v.require(c.Pool.MinDepth >= 1 && c.Pool.MinDepth <= 256, "$.pool.min_depth", c.Pool.MinDepth)
	v.require(c.Pool.MaxItemAge >= Duration(time.Second), "$.pool.max_item_age", c.Pool.MaxItemAge)
}

func (v *validator) checkRelay(c *Config) {
	r := c.Relay
	target := time.Duration(r.LatencyTarget)
	v.require(target == 0 || target >= 10*time.Millisecond && target <= 500*time.Millisecond,
		"$.relay.latency_target", r.LatencyTarget)
	v.require(r.BufferSize >= 16<<20, "$.relay.buffer_size", r.BufferSize)
}

func (v *validator) checkTracing(t Tracing) {
	u, err := url.Parse(t.Endpoint)
	v.require(t.Endpoint == "" || err == nil && (u.Scheme == "http" || u.Scheme == "https") && hasPort(u.Host) &&
		strings.Trim(u.Path, "/") == "", "$.tracing.endpoint", t.Endpoint)
	v.require(t.SampleRatio >= 0 && t.SampleRatio <= 1, "$.tracing.sample_ratio", t.SampleRatio)
	v.require(headers.MatchString(t.Headers), "$.tracing.headers", "(secret)")
}

// isUnixSocket reports whether addr is unix:///absolute/path.
func isUnixSocket(addr string) bool {
	u, err := url.Parse(addr)
	return err == nil && u.Scheme == "unix" && u.Host == "" && strings.HasPrefix(u.Path, "/")
}

// MaxSocketPath is Linux's limit for the path of a unix socket, in bytes.
const MaxSocketPath = 107

func (v *validator) checkSocketPath(at, addr string) {
	path := strings.TrimPrefix(addr, "unix://")
	v.require(len(path) <= MaxSocketPath, at, addr,
		fmt.Sprintf("shorter: a socket's path has at most %d bytes, this one has %d", MaxSocketPath, len(path)))
}

func hasPort(addr string) bool {
	_, p, err := net.SplitHostPort(addr)
	return err == nil && p != ""
}

// require records an error for the key at the YAML path unless ok. valid overrides the key's Valid hint. Errors that
// may be caused by an earlier one are suppressed.
func (v *validator) require(ok bool, at string, value any, valid ...string) {
	if ok {
		return
	}
	must := strings.Join(valid, "")
	if k, found := key(at); must == "" && found {
		must = k.Valid
	}
	if v.isCascading(at, must) {
		return
	}
	name := strings.TrimPrefix(at, "$.")
	line, col, found := v.position(at)
	shown := backends.Redact(fmt.Sprint(value))
	text := fmt.Sprintf("%s: %q: must be %s", name, shown, must)
	if !found {
		line, col = v.parent(at)
		if shown != "" && shown != "-1" {
			text = fmt.Sprintf("%s: %q (not in the file): must be %s", name, shown, must)
		} else {
			text = fmt.Sprintf("%s is missing: must be %s", name, must)
		}
	}
	v.errs = append(v.errs, keyError{
		error: fmt.Errorf("%s:%d:%d: %s", v.path, line, col, text), line: line, column: col, at: at,
	})
}

// isCascading reports whether an error was already recorded for the key, its section, or a key mentioned in must.
func (v *validator) isCascading(at, must string) bool {
	return slices.ContainsFunc(v.errs, func(m keyError) bool {
		if m.at == "" {
			return false
		}
		named := regexp.MustCompile(`\b` + regexp.QuoteMeta(strings.TrimPrefix(m.at, "$.")) + `\b`)
		return at == m.at || strings.HasPrefix(at, m.at+".") || strings.HasPrefix(at, m.at+"[") ||
			named.MatchString(must)
	})
}

// parent returns the position of the section that a missing key belongs to.
func (v *validator) parent(at string) (line, col int) {
	for i := strings.LastIndexAny(at, ".["); i > 0; i = strings.LastIndexAny(at, ".[") {
		at = at[:i]
		if line, col, found := v.position(at); found && at != "$" {
			return line, col
		}
	}
	return 1, 1
}

func (v *validator) position(at string) (line, col int, found bool) {
	p, err := yaml.PathString(at)
	if err != nil {
		return 0, 0, false
	}
	node, err := p.FilterFile(v.file)
	if err != nil || node == nil || node.GetToken() == nil {
		return 0, 0, false
	}
	pos := node.GetToken().Position
	return pos.Line, pos.Column, true
}
