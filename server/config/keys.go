package config

import (
	"fmt"
	"strings"
)

// Key is one key of the file.
type Key struct {
	// Path is the key's full path, such as combine.linger. The items of a list are [].
	Path string
	// Default is the default value as YAML; empty if there is none.
	Default string
	// Valid completes "must be …".
	Valid string
	// Doc explains the key.
	Doc string
	// Reload reports whether SIGHUP applies a change.
	Reload bool
	// Env is the environment variable that can hold the value instead: of a secret, or of what differs between brokers.
	Env string
	// Secret reports whether the value must not be shown.
	Secret bool
}

// Keys lists all keys in the order of the reference.
var Keys = []Key{
	{Path: "cluster_id", Env: envClusterID, Valid: "1 to 64 letters, digits, _ and -",
		Doc: "The Kafka cluster's id, `cluster.id` in the broker's meta.properties. Copies from other clusters are " +
			"rejected."},
	{Path: "broker_id", Env: envBrokerID, Valid: "the broker's node.id, 0 or more",
		Doc: "The `node.id` of the broker on this host. Copies from other brokers are rejected."},
	{Path: "listen", Default: "unix:///run/walbridge/walbridge.sock", Valid: "unix:///absolute/path or tcp://host:port",
		Doc: "The address for the broker's agent. TCP needs `tls`, except on loopback. With socket activation, " +
			"systemd's socket is used instead."},
	{Path: "metrics_listen", Valid: "host:port such as 127.0.0.1:9477, or empty to disable",
		Doc: "The address for Prometheus metrics, at /metrics, and for the liveness probe of Kubernetes, at /alive. Whoever " +
			"can connect to it can read them."},
	{Path: "admin_listen", Valid: "unix:///absolute/path, or empty to disable",
		Doc: "A socket that only the daemon's own user can open (mode 0600). It serves /debug/pprof/ and /metrics."},
	{Path: "zones", Valid: "a list of at least one zone, each with a name and a url",
		Doc: "The buckets. A frame is acknowledged when `quorum` of them have stored it durably."},
	{Path: "zones[].name", Valid: "1 to 63 letters, digits, dots and hyphens, such as use1-az4",
		Doc: "The zone's name, the same on every broker's host."},
	{Path: "zones[].url", Valid: "file:///path, s3://bucket/prefix?region=…, gs://bucket/prefix or azblob://account/container/prefix",
		Env: "WALBRIDGE_ZONE_<NAME>_URL", Secret: true,
		Doc: "The zone's bucket. Zones must not share a bucket, not even under different prefixes. `<NAME>` is the " +
			"zone's name in capitals, with _ for other characters."},
	{Path: "local_zone", Env: envLocalZone, Valid: "the name of one of the zones",
		Doc: "This host's own zone, which reads try first. Default: the first zone, also if the variable names a zone without a bucket."},
	{Path: "quorum", Valid: "more than half of the zones and at most all, or empty for a majority",
		Doc: "How many zones must hold a frame before it is acknowledged. Default: a majority."},

	{Path: "retention", Default: "1h", Valid: "1m or more",
		Doc: "The minimum time that data stays in the zones after it was written. Then the daemon deletes it, except " +
			"what an agent still needs: the only copies of partitions with a single replica."},
	{Path: "archive", Valid: "file:///path, s3://bucket/prefix?region=…, gs://bucket/prefix or azblob://account/container/prefix, or empty for none",
		Env: envArchive, Secret: true,
		Doc: "A regional bucket for what is still needed after the retention. Zonal storage costs about ten times as " +
			"much. Default: it stays in the zones. All brokers need the same archive, and it must not be one of the zones."},

	{Path: "socket.mode", Default: "\"0660\"", Valid: "an octal file mode without access for others, such as \"0660\"",
		Doc: "The socket's file mode, set before anyone can connect."},
	{Path: "socket.group", Valid: "a group's name or number, or empty for the daemon's own",
		Doc: "The socket's group, which the broker's user must belong to."},
	{Path: "socket.allow_users", Default: "[]", Valid: "a list of user names or numbers", Reload: true,
		Doc: "Users that may connect. If neither list is set, the file mode alone decides."},
	{Path: "socket.allow_groups", Default: "[]", Valid: "a list of group names or numbers", Reload: true,
		Doc: "Processes with one of these primary groups may connect, too."},

	{Path: "tls.certificate", Env: envCertificate, Valid: "a PEM file",
		Doc: "The daemon's certificate chain, for TCP listeners and for the relay. The relay needs one that is valid " +
			"for the broker's host and that other brokers trust. Reloaded on SIGHUP."},
	{Path: "tls.key", Env: envKey, Valid: "a PEM file", Doc: "The certificate's private key. Reloaded on SIGHUP."},
	{Path: "tls.ca", Env: envCA, Valid: "a PEM file",
		Doc: "The CA that signs the certificates of clients, of other brokers' daemons, and of brokers. Clients " +
			"without such a certificate are rejected. Reloaded on SIGHUP."},

	{Path: "limits.inflight_bytes", Default: "128MiB", Valid: "at least limits.copy_bytes",
		Doc: "The total size of copies accepted and not yet answered. When the limit is reached, a new copy is " +
			"rejected at once, or replaces one that is still arriving on the connection that holds the most."},
	{Path: "limits.copy_bytes", Default: "32MiB", Valid: "64KiB to 1GiB",
		Doc: "The maximum size of a copy. Must be at least the largest `max.message.bytes` of any topic."},
	{Path: "limits.cache_bytes", Default: "64MiB", Valid: "a size",
		Doc: "The size of the cache for frames that were read."},
	{Path: "limits.straggler_bytes", Default: "32MiB", Valid: "at least limits.copy_bytes",
		Doc: "For each zone, the maximum size of frames that are still being written although the quorum no longer " +
			"waits for the zone."},
	{Path: "limits.connections", Default: "32", Valid: "2 to 1024",
		Doc: "The maximum number of connections. One user of the socket, or one host over TCP, gets at most half of " +
			"them."},

	{Path: "combine.linger", Default: "10ms", Valid: "0s to 1s",
		Doc: "How long the oldest bytes of a frame wait for more, at the broker and here together. With 0s the " +
			"daemon does not wait."},
	{Path: "combine.frame_bytes", Default: "4MiB", Valid: "4KiB to 1GiB",
		Doc: "A frame of this size is written without waiting for more."},
	{Path: "combine.lanes", Default: "4", Valid: "1 to 256",
		Doc: "How many frames are written in parallel, for replicated partitions and for single replicas each."},
	{Path: "combine.max_frames_per_object", Default: "32", Valid: "1 to 10000",
		Doc: "The maximum number of frames per object, if every zone supports appends."},
	{Path: "combine.max_object_size", Default: "64MiB", Valid: "at least combine.frame_bytes",
		Doc: "An object of this size gets no more frames."},
	{Path: "combine.object_age", Default: "1m", Valid: "1s or more", Doc: "An object of this age gets no more frames."},

	{Path: "pool.min_depth", Default: "4", Valid: "1 or more",
		Doc: "The minimum number of pre-warmed writers, even when idle. Before the first copy there are none."},
	{Path: "pool.max_depth", Default: "256", Valid: "pool.min_depth to 4096",
		Doc: "The maximum number of pre-warmed writers."},
	{Path: "pool.load_concurrency", Default: "16", Valid: "1 to 1024", Doc: "How many writers are opened in parallel."},
	{Path: "pool.max_item_age", Default: "2m", Valid: "1s or more",
		Doc: "A pre-warmed writer of this age is discarded."},

	{Path: "relay.listen", Valid: "tcp://host:port, the same port on every broker's host, or empty to disable the relay",
		Doc: "The address for other brokers' daemons, so that followers replicate through the store. Open the port " +
			"between the broker hosts, like the brokers' own."},
	{Path: "relay.requests_per_second", Default: "100", Valid: "1 to 10000",
		Doc: "The maximum rate of store requests for followers' batches, counted in writes. 38 reads cost as much as " +
			"one write."},
	{Path: "relay.min_object_size", Default: "128KiB", Valid: "1KiB to 64MiB",
		Doc: "The minimum size of an object for followers' batches. If batches arrive too slowly to fill it, they " +
			"bypass the store. On S3 Express, an object saves money from 37KiB on."},
	{Path: "relay.linger", Default: "20ms", Valid: "0s to 1s",
		Doc: "The maximum time that a batch waits for others to fill an object."},
	{Path: "relay.store_timeout", Default: "50ms", Valid: "1ms to 5s",
		Doc: "How long a zone may take to write or read batches. After that they bypass the store, and another " +
			"zone takes over. On S3, the first attempt gets half of the time."},
	{Path: "relay.buffer_size", Default: "128MiB", Valid: "16MiB or more",
		Doc: "The maximum size of responses to followers held at a time. Beyond it, responses bypass the store."},
	{Path: "relay.prices", Valid: "a YAML file as for `walbridge savings --prices`, or empty",
		Doc: "Your own prices, to show what the relay saves. The daemon knows the list prices of S3 Express in us-east-1."},
	{Path: "relay.peer_subjects", Valid: "with `tls`: a regular expression for whole subjects, such as `\"CN=broker-.*,OU=kafka,O=Example\"`, or empty",
		Doc: "The subjects of the certificates that other brokers' daemons may have, as Kafka prints them. Set it if other services " +
			"on the brokers' hosts have certificates of the same authority."},

	{Path: "timeouts.write", Default: "2s", Valid: "1ms or more",
		Doc: "The timeout of one create or append in one zone."},
	{Path: "timeouts.read", Default: "1s", Valid: "1ms or more", Doc: "The timeout of one read from one zone, plus a second for each 32 MiB."},
	{Path: "timeouts.copy", Default: "10s", Valid: "more than timeouts.write",
		Doc: "The timeout of a whole copy, even if the caller allows more."},
	{Path: "timeouts.drain", Default: "20s", Valid: "a duration",
		Doc: "How long a shutdown waits for accepted requests."},

	{Path: "tracing.endpoint", Valid: "http://host:port or https://host:port, or empty to disable traces",
		Doc: "The OpenTelemetry collector, by OTLP over gRPC. http means without TLS."},
	{Path: "tracing.sample_ratio", Default: "0.01", Valid: "0 to 1",
		Doc: "The share of requests to trace, if the caller has not decided."},
	{Path: "tracing.headers", Env: envHeaders, Secret: true, Valid: "name=value pairs separated by commas",
		Doc: "Headers sent with the traces, for example a token. Never shown."},

	{Path: "log.level", Default: "info", Valid: "debug, info, warn or error", Reload: true,
		Doc: "The minimum level that is logged."},
	{Path: "log.format", Default: "text", Valid: "text or json",
		Doc: "The format of the log, which goes to standard error."},
}

// key returns the key of a YAML path such as $.zones[2].url.
func key(at string) (Key, bool) {
	path := listIndex.ReplaceAllString(strings.TrimPrefix(at, "$."), "[]")
	for _, k := range Keys {
		if k.Path == path {
			return k, true
		}
	}
	return Key{}, false
}

// defaults returns a file with only the defaults.
func defaults() string {
	var b strings.Builder
	section := ""
	for _, k := range Keys {
		if k.Default == "" {
			continue
		}
		name := k.Path
		if s, rest, ok := strings.Cut(k.Path, "."); ok {
			if s != section {
				fmt.Fprintf(&b, "%s:\n", s)
			}
			section, name = s, "  "+rest
		}
		fmt.Fprintf(&b, "%s: %s\n", name, k.Default)
	}
	return b.String()
}
