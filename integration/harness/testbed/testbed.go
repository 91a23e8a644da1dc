// Package testbed runs a multi-AZ Kafka cluster on this machine and counts its cross-AZ traffic. Each zone has a
// broker, its daemon and a fake S3 Express One Zone bucket.
package testbed

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/daemon"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/netns"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/testca"
	"github.com/walbridge/walbridge/integration/harness/upload"
)

// Config describes a testbed. Dir must be set.
type Config struct {
	// Dir holds all logs and data. Its path must be short enough for Unix sockets.
	Dir string
	// Zones is the number of zones. Default 3.
	Zones int
	// Brokers are assigned to the zones in turn. Default: one per zone.
	Brokers int
	// BucketOnlyZones is the number of additional zones that have a bucket but no broker.
	BucketOnlyZones int
	// Kafka configures the brokers. The testbed overrides their number, directory and networks.
	Kafka kafka.Config
	// Namespaces puts each zone into its own network namespace, which requires root. Otherwise the zones use loopback
	// addresses, and proxies count the traffic between brokers.
	Namespaces bool
	// NoProxies connects loopback zones directly. Their traffic can then be neither counted nor cut.
	NoProxies bool
	// NAT makes all brokers advertise one host, and connect from [Testbed.NATSource]. It requires Namespaces.
	// The traffic between brokers is then not counted as cross-AZ.
	NAT bool
	// Delay is the one-way cross-AZ latency. It requires Namespaces.
	Delay time.Duration
	// MTU is [netns.Network.MTU]. It requires Namespaces.
	MTU int
	// Latency is the fake buckets' latency. Default: none. With [latency.Standard], all zones share one general purpose
	// bucket instead of having a directory bucket each.
	Latency latency.Profile
	// BucketLink, if set, carries the traffic to all fake buckets. It is not supported with Namespaces.
	BucketLink *Link
	// ZonesDir, if set, replaces the fake S3 buckets with file buckets under this directory.
	ZonesDir string
	// Buckets, if set, maps zone names to the URLs of external buckets. A zone need not have one. Env holds their credentials.
	Buckets map[string]string
	Env     []string
	// HTTPS, if set, is the fake buckets' certificate. It must be valid for their addresses. Default: plain HTTP.
	HTTPS *testca.Certificate
	// Relay holds additional keys for the daemons' relay section.
	Relay map[string]string
	// FreeRequests sets the price of bucket requests to zero, so that the relay stores records at any volume.
	FreeRequests bool
	// RelayAll selects every topic for the relay. Default: none.
	RelayAll bool
	// DaemonYAML is YAML that is appended to the daemons' configuration.
	DaemonYAML string
	// Minimal gives all daemons the same file, without an identity or addresses, and all brokers a read-only, noexec
	// temporary directory. It requires Namespaces.
	Minimal bool
	// Stock leaves out the daemons and the agent.
	Stock bool
	// Build, if set, is an earlier build that runs until [daemon.Daemon.Upgrade] and [Zone.UpgradeAgent] replace it.
	Build artifact.Build
	// Upload selects the topics to upload, as comma-separated regular expressions. Default: none.
	Upload string
	// Prepare, if set, may change each zone's broker before it starts, with its daemon running.
	Prepare func(*Zone) error
	// Benchmark tunes the JVMs for throughput, for benchmarks. By default they are tuned for startup time.
	Benchmark bool
}

// TmpfsDir returns a tmpfs directory if one exists, to keep disk write-back out of measurements.
func TmpfsDir() string {
	const shm = "/dev/shm"
	if info, err := os.Stat(shm); err == nil && info.IsDir() {
		return shm
	}
	return os.TempDir()
}

// Testbed is a running cluster with its daemons and buckets. Starting and stopping its processes is not safe for
// concurrent use.
type Testbed struct {
	Cluster *kafka.Cluster
	// Zones are the zones of the brokers 1, 2, …
	Zones []*Zone
	// Buckets are the fake S3 servers of Zones, followed by those of the bucket-only zones; or the one shared bucket.
	Buckets []*s3test.Server

	cfg     Config
	network *netns.Network
	clients *netns.Host
	subnets []string // CIDR=zone
	proxies *proxies
	// daemons is the configuration that all daemons share.
	daemons daemon.Config
	client  *kgo.Client
}

// Start returns once every broker has joined the cluster. The relay is initially disabled; see [Testbed.Relay].
func Start(ctx context.Context, cfg Config) (_ *Testbed, err error) {
	cfg.Zones = cmp.Or(cfg.Zones, 3)
	cfg.Brokers = cmp.Or(cfg.Brokers, cfg.Zones)
	t := &Testbed{cfg: cfg, proxies: newProxies()}
	defer func() {
		if err != nil {
			t.Close()
		}
	}()
	process.RaisePriority()
	if err := t.createZones(); err != nil {
		return nil, err
	}
	if t.Cluster, err = t.newCluster(ctx); err != nil {
		return nil, err
	}
	for i, z := range t.Zones {
		z.Broker = t.Cluster.Brokers[i]
		z.Broker.Properties = map[string]string{"broker.rack": z.Name}
	}
	if err := t.startProxies(); err != nil {
		return nil, err
	}
	if !cfg.Stock {
		agent, optionErr := upload.AgentOption()
		if optionErr != nil {
			return nil, optionErr
		}
		if cfg.Build.AgentJar != "" {
			agent = "-javaagent:" + cfg.Build.AgentJar
		}
		for _, z := range t.Zones {
			z.Broker.Options = []string{agent}
		}
		if err := t.startDaemons(ctx); err != nil {
			return nil, err
		}
	}
	if cfg.Prepare != nil {
		for _, z := range t.Zones {
			if err := cfg.Prepare(z); err != nil {
				return nil, err
			}
		}
	}
	if err := t.Cluster.Start(ctx); err != nil {
		return nil, err
	}
	t.client, err = kgo.NewClient(append(t.Client(), kgo.MetadataMinAge(100*time.Millisecond))...)
	return t, err
}

// createZones creates the zones and assigns their addresses.
func (t *Testbed) createZones() error {
	if t.cfg.Namespaces {
		t.network = netns.New(t.cfg.Delay)
		t.network.MTU = t.cfg.MTU
		var err error
		if t.clients, err = t.network.Add(""); err != nil {
			return err
		}
		if t.cfg.NAT {
			if t.proxies.nat, err = newNAT(t.network); err != nil {
				return err
			}
		}
	}
	for i := range t.cfg.Brokers {
		z := &Zone{Name: ZoneName(i % t.cfg.Zones), testbed: t}
		t.Zones = append(t.Zones, z)
		if !t.cfg.Namespaces {
			z.network = kafka.Network{Host: fmt.Sprintf("127.0.%d.1", i+1), ProxyHost: fmt.Sprintf("127.0.%d.2", i+1)}
			t.subnets = append(t.subnets, fmt.Sprintf("127.0.%d.0/24=%s", i+1, z.Name))
			if t.cfg.NoProxies {
				z.network.ProxyHost = z.network.Host
			}
			continue
		}
		host, err := t.network.Add(z.Name)
		if err != nil {
			return err
		}
		z.host, z.network = host, kafka.Network{Host: host.Address, Enter: host.Enter}
		if t.cfg.NAT {
			z.network.ProxyHost = t.proxies.nat.advertised.Address
		}
		if t.cfg.Minimal {
			z.network.Enter = func() error {
				return errors.Join(host.Enter(), netns.EnterPrivateRun(filepath.Join(t.cfg.Dir, z.Name)))
			}
		}
		t.subnets = append(t.subnets, host.Subnet()+"="+z.Name)
	}
	return nil
}

func (t *Testbed) newCluster(ctx context.Context) (*kafka.Cluster, error) {
	cfg := t.cfg.Kafka
	cfg.Dir, cfg.Brokers = filepath.Join(t.cfg.Dir, "kafka"), t.cfg.Brokers
	if t.cfg.Benchmark {
		cfg.Options = slices.Concat(kafka.BenchmarkOptions, cfg.Options)
	} else {
		cfg.Options = append(slices.Clone(cfg.Options), "-XX:TieredStopAtLevel=1")
	}
	if t.cfg.Minimal {
		cfg.Options = append(cfg.Options, "-Djava.io.tmpdir="+netns.HardenedTmp)
	}
	for _, z := range t.Zones {
		cfg.Networks = append(cfg.Networks, z.network)
	}
	if t.clients != nil {
		// franz-go does not combine a dialer with its own TLS option.
		cfg.Client = append(slices.Clone(cfg.Client), kgo.DialTLSConfig(nil), kgo.Dialer(t.Dial))
	}
	// Detect failed brokers sooner than Kafka's default of 9 s.
	cfg.Properties = map[string]string{"broker.session.timeout.ms": "6000"}
	maps.Copy(cfg.Properties, t.cfg.Kafka.Properties)
	if t.cfg.RelayAll {
		cfg.Properties["walbridge.relay.topics"] = ".*"
	}
	t.cfg.Kafka = cfg
	return kafka.New(ctx, cfg)
}

// Dial connects from the clients' namespace to a broker, with TLS if the broker uses it. It requires Namespaces.
func (t *Testbed) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := t.clients.Dial(ctx, network, address)
	if err != nil || t.cfg.Kafka.ClientTLS == nil {
		return conn, err
	}
	config := t.cfg.Kafka.ClientTLS.Clone()
	config.ServerName, _, _ = net.SplitHostPort(address)
	return tls.Client(conn, config), nil
}

// startProxies starts the proxies that count cross-AZ traffic on loopback, or those that implement NAT.
func (t *Testbed) startProxies() error {
	for _, z := range t.Zones {
		if z.network.ProxyHost == "" || z.network.ProxyHost == z.network.Host {
			continue
		}
		if err := t.proxies.add(z.network, z.Broker.InterBrokerPort()); err != nil {
			return err
		}
	}
	return nil
}

// Client returns the options for a Kafka client. Its traffic is not counted as cross-AZ.
func (t *Testbed) Client() []kgo.Opt {
	return append(slices.Clone(t.cfg.Kafka.Client), kgo.SeedBrokers(t.Cluster.Addresses()...), kgo.AlwaysRetryEOF())
}

// Host adds a client host to the zone. It requires Namespaces.
func (t *Testbed) Host(z *Zone) (*netns.Host, error) { return t.network.Add(z.Name) }

// Subnets returns the value of walbridge.subnets. Without Namespaces, the subnet of broker N is 127.0.N.0/24.
func (t *Testbed) Subnets() string { return strings.Join(t.subnets, ",") }

// NATSource returns the address from which the brokers' connections to each other come. It requires NAT.
func (t *Testbed) NATSource() string { return t.proxies.nat.source.Address }

// Admin returns the shared admin client, which the caller must not close.
func (t *Testbed) Admin() *kadm.Client { return kadm.NewClient(t.client) }

// CrossAZBytes returns the total cross-AZ traffic so far.
func (t *Testbed) CrossAZBytes() int64 {
	if t.network != nil {
		return t.network.CrossAZBytes()
	}
	return t.proxies.bytes.Load()
}

// Cut blocks the traffic between two brokers in one direction until Heal. Clients, controllers and buckets stay reachable. It
// has no effect with Namespaces.
func (t *Testbed) Cut(from, to *Zone) { t.proxies.cut(link{byte(from.Broker.ID), byte(to.Broker.ID)}) }

// Heal reverts every Cut.
func (t *Testbed) Heal() { t.proxies.heal() }

// StallFollower drops the packets from one broker to another broker's listener, until the returned function is called.
// Clients and controllers still reach both. It requires Namespaces.
func (t *Testbed) StallFollower(follower, leader *Zone) (repair func()) {
	t.network.Block(follower.host, leader.host, leader.Broker.InterBrokerPort())
	return t.network.Unblock
}

// ExitErr returns an error if a broker or daemon has exited.
func (t *Testbed) ExitErr() error {
	var errs []error
	for _, z := range t.Zones {
		errs = append(errs, z.Broker.ExitErr())
		if z.Daemon != nil {
			errs = append(errs, z.Daemon.ExitErr())
		}
	}
	return errors.Join(errs...)
}

// Close kills all processes and keeps their files.
func (t *Testbed) Close() {
	if t.client != nil {
		t.client.Close()
	}
	if t.Cluster != nil {
		t.Cluster.Close()
	}
	for _, z := range t.Zones {
		z.Close()
	}
	for _, bucket := range t.Buckets {
		bucket.Close()
	}
	t.proxies.close()
	if t.network != nil {
		t.network.Close()
	}
}
