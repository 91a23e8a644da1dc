// Package testbed runs a stock Kafka cluster over several zones on this machine: in each zone a broker, its daemon and
// a bucket of S3 Express One Zone. It counts the bytes that go from zone to zone, which is what clouds bill.
package testbed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/daemon"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/netns"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/upload"
)

// Config describes a testbed. Dir must be set.
type Config struct {
	// Dir holds everything. Its path must be short enough for sockets.
	Dir string
	// Zones is how many there are, each with one broker; default 3.
	Zones int
	// BucketOnlyZones is the number of additional zones that have a bucket but no broker.
	BucketOnlyZones int
	// Kafka describes the brokers. Their number, directory and places are the testbed's.
	Kafka kafka.Config
	// Namespaces puts each zone into a network namespace of its own, which takes root. Otherwise the zones have loopback
	// addresses, and only what goes from broker to broker and from daemon to daemon counts as going from zone to zone.
	Namespaces bool
	// Delay is what a packet takes from one zone to another, if they are apart.
	Delay time.Duration
	// Append and Read are how long the buckets take.
	Append, Read time.Duration
	// ZonesDir, if set, has a directory for each zone, which the daemons use in place of buckets.
	ZonesDir string
	// Buckets are the URLs of other buckets than the testbed's own, by zone, and Env is what the daemons need to use them.
	Buckets map[string]string
	Env     []string
	// Observe is told how long a bucket did take for a request: a timer fires late, now more and now less.
	Observe func(op string, took time.Duration)
	// Relay are further keys of the daemons' relay section.
	Relay map[string]string
	// RelayAll selects every topic for the relay, whatever its volume and acks. Default: automatic routing.
	RelayAll bool
	// Daemons is added to the configuration of the daemons.
	Daemons string
	// Stock leaves out the daemons and the agent.
	Stock bool
	// ZoneReads has consumers read from the broker in their own zone. The zones must be apart.
	ZoneReads bool
	// Upload has the brokers upload these topics, a list of regular expressions. Default: none.
	Upload string
	// Prepare, if set, may change each zone's broker before it starts, with its daemon running.
	Prepare func(*Zone) error
	// Fast has the brokers run as fast as they can, for measurements. Default: they start twice as fast.
	Fast bool
}

// InMemory is the directory for brokers' logs that are to be measured: with a disk its write-back would be, too.
func InMemory() string {
	const shm = "/dev/shm"
	if info, err := os.Stat(shm); err == nil && info.IsDir() {
		return shm
	}
	return os.TempDir()
}

// NamespacesSupported reports whether this process may put zones into network namespaces.
func NamespacesSupported() bool { return netns.Supported() }

// Testbed is a cluster and what belongs to it. Its methods are for one goroutine, but for Crossed.
type Testbed struct {
	Cluster *kafka.Cluster
	// Zones are the zones of the brokers 1, 2, …
	Zones []*Zone
	// Buckets are the fake S3 servers of Zones, followed by those of the bucket-only zones.
	Buckets []*s3test.Server

	cfg     Config
	network *netns.Network
	clients *netns.Host
	subnets []string // with their zones
	proxies proxies
	// daemons is the configuration that all daemons share.
	daemons daemon.Config
	// relayPort is where all daemons listen for each other.
	relayPort int
	client    *kgo.Client
}

// Start starts all of it and returns when every broker serves. Followers do not replicate through the store yet: see
// Relay.
func Start(ctx context.Context, cfg Config) (_ *Testbed, err error) {
	cfg.Zones = cmp.Or(cfg.Zones, 3)
	t := &Testbed{cfg: cfg}
	defer func() {
		if err != nil {
			t.Close()
		}
	}()
	process.Prefer()
	if err := t.place(); err != nil {
		return nil, err
	}
	if t.Cluster, err = t.newCluster(ctx); err != nil {
		return nil, err
	}
	for i, z := range t.Zones {
		z.Broker = t.Cluster.Brokers[i]
		z.Broker.Properties = map[string]string{"broker.rack": z.Name}
		if cfg.ZoneReads {
			z.Broker.Properties["replica.selector.class"] = "io.walbridge.agent.selector.ZoneReplicaSelector"
			z.Broker.Properties["walbridge.selector.subnets"] = strings.Join(t.subnets, ",")
		}
	}
	if err := t.connect(); err != nil {
		return nil, err
	}
	if !cfg.Stock {
		agent, err := upload.Option()
		if err != nil {
			return nil, err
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

// place makes the zones and decides on their addresses.
func (t *Testbed) place() error {
	if t.cfg.Namespaces {
		t.network = netns.New(t.cfg.Delay)
		var err error
		if t.clients, err = t.network.Add(""); err != nil {
			return err
		}
	}
	ports, err := process.FreePorts(1)
	if err != nil {
		return err
	}
	t.relayPort = ports[0]
	for i := range t.cfg.Zones {
		z := &Zone{Name: zoneName(i), testbed: t}
		t.Zones = append(t.Zones, z)
		if !t.cfg.Namespaces {
			z.place = kafka.Place{Host: fmt.Sprintf("127.0.%d.1", i+1), Via: fmt.Sprintf("127.0.%d.2", i+1)}
			continue
		}
		host, err := t.network.Add(z.Name)
		if err != nil {
			return err
		}
		z.place = kafka.Place{Host: host.Address, Enter: host.Enter}
		t.subnets = append(t.subnets, host.Subnet()+"="+z.Name)
	}
	return nil
}

func (t *Testbed) newCluster(ctx context.Context) (*kafka.Cluster, error) {
	cfg := t.cfg.Kafka
	cfg.Dir, cfg.Brokers = filepath.Join(t.cfg.Dir, "kafka"), t.cfg.Zones
	if t.cfg.Fast {
		cfg.Options = slices.Concat(kafka.WeeksOld, cfg.Options)
	} else {
		cfg.Options = append(slices.Clone(cfg.Options), "-XX:TieredStopAtLevel=1")
	}
	for _, z := range t.Zones {
		cfg.Places = append(cfg.Places, z.place)
	}
	if t.clients != nil {
		cfg.Client = append(slices.Clone(cfg.Client), kgo.Dialer(t.clients.Dial))
	}
	cfg.Properties = maps.Clone(cfg.Properties)
	if cfg.Properties == nil {
		cfg.Properties = map[string]string{}
	}
	if t.cfg.RelayAll {
		cfg.Properties["walbridge.topics.include"] = ".*"
	}
	// A broker that dies is missed soon.
	cfg.Properties["broker.session.timeout.ms"] = cmp.Or(cfg.Properties["broker.session.timeout.ms"], "6000")
	t.cfg.Kafka = cfg
	return kafka.New(ctx, cfg)
}

// connect makes the ways from zone to zone that are counted, unless the network does that.
func (t *Testbed) connect() error {
	if t.cfg.Namespaces {
		return nil
	}
	for _, z := range t.Zones {
		for _, port := range []int{z.Broker.Between(), t.relayPort} {
			if err := t.proxies.add(z.place, port); err != nil {
				return err
			}
		}
	}
	return nil
}

// Client is what a client of the brokers needs. It is in no zone: what it sends and gets does not count.
func (t *Testbed) Client() []kgo.Opt {
	return append(slices.Clone(t.cfg.Kafka.Client), kgo.SeedBrokers(t.Cluster.Addresses()...), kgo.AlwaysRetryEOF())
}

// Host makes a host for clients in the zone. The zones must be apart.
func (t *Testbed) Host(z *Zone) (*netns.Host, error) { return t.network.Add(z.Name) }

// Admin is a client for administration.
func (t *Testbed) Admin() *kadm.Client { return kadm.NewClient(t.client) }

// CrossAZBytes is how many bytes have gone from one zone to another so far.
func (t *Testbed) CrossAZBytes() int64 {
	if t.network != nil {
		return t.network.CrossAZBytes()
	}
	return t.proxies.crossed.Load() + t.RelayLinkBytes()
}

// RelayLinkBytes returns the part of CrossAZBytes that was exchanged between daemons. It is zero with Namespaces.
func (t *Testbed) RelayLinkBytes() int64 { return t.proxies.relayed.Load() }

// Cut has nothing pass from one zone's broker and daemon to the other's until Mend, while clients, controllers and buckets
// are still reached. The zones must not be apart.
func (t *Testbed) Cut(from, to *Zone) { t.proxies.cut(way{byte(from.Broker.ID), byte(to.Broker.ID)}) }

// Heal ends every Cut.
func (t *Testbed) Heal() { t.proxies.mend() }

// ExitErr says whether something that ought to run does not.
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

// Close ends every process. The files stay.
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
