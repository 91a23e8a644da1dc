package testbed

import (
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/daemon"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/netns"
	"github.com/walbridge/walbridge/integration/harness/upload"
	"github.com/walbridge/walbridge/server/cost"
)

// Zone is an availability zone with a broker, its daemon and a bucket. Name is the broker's rack.
type Zone struct {
	Name   string
	Broker *kafka.Broker
	// Daemon and Bucket are nil in a stock cluster. Bucket is also nil with file or external buckets. With
	// [latency.Standard], all zones have the same Bucket.
	Daemon *daemon.Daemon
	Bucket *s3test.Server

	testbed *Testbed
	network kafka.Network
	host    *netns.Host
}

// Host returns the network namespace of the broker and the daemon, or nil without Namespaces.
func (z *Zone) Host() *netns.Host { return z.host }

// targetKey is the broker property for the daemon's address.
const targetKey = "rwsm.config.target"

// keepBytes caps the memory of a bucket that only the relay uses. In-sync followers never lag this far.
const keepBytes = 256 << 20

// ZoneName returns the name of the zone with an index from 0, which is also the rack of its brokers.
func ZoneName(index int) string { return fmt.Sprintf("zone-%c", 'a'+index) }

// hasRegionalBucket reports whether all zones share one fake S3 Standard bucket.
func (t *Testbed) hasRegionalBucket() bool {
	return t.cfg.Latency == latency.Standard && t.cfg.Buckets == nil && t.cfg.ZonesDir == ""
}

func (t *Testbed) startBucket(index int) (*s3test.Server, error) {
	options := s3test.Options{
		// The daemon derives prices from the name, here those of us-east-1.
		Bucket: fmt.Sprintf("walbridge--use1-az%d--x-s3", index+1), Profile: t.cfg.Latency,
	}
	if t.cfg.Upload == "" {
		options.Keep = keepBytes
	}
	if t.hasRegionalBucket() {
		options.Bucket = "walbridge"
		options.Keep *= t.cfg.Zones
	}
	if t.cfg.HTTPS != nil {
		options.Certificate = &t.cfg.HTTPS.TLS
	}
	if t.network != nil {
		host, err := t.network.Add("") // Outside all zones, so bucket traffic is not counted as cross-AZ.
		if err != nil {
			return nil, err
		}
		if options.Listener, err = host.Listen(0); err != nil {
			return nil, err
		}
	}
	if t.cfg.BucketLink != nil {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		options.Listener = linkListener{Listener: listener, link: t.cfg.BucketLink}
	}
	return s3test.Start(options)
}

// startDaemons starts the buckets and the daemons.
func (t *Testbed) startDaemons(ctx context.Context) error {
	cfg := daemon.Config{ClusterID: t.Cluster.ID, ZonesDir: t.cfg.ZonesDir, URLs: t.cfg.Buckets, Env: t.cfg.Env, Binary: t.cfg.Build.Daemon}
	for i := range t.cfg.Zones + t.cfg.BucketOnlyZones {
		cfg.Zones = append(cfg.Zones, ZoneName(i))
	}
	if t.hasRegionalBucket() {
		cfg.Zones = []string{s3test.Region}
	}
	if t.cfg.Buckets != nil {
		cfg.Zones = slices.Sorted(maps.Keys(t.cfg.Buckets))
	}
	if cfg.URLs == nil && cfg.ZonesDir == "" {
		cfg.URLs = map[string]string{}
		cfg.Env = []string{"AWS_ACCESS_KEY_ID=" + s3test.AccessKey, "AWS_SECRET_ACCESS_KEY=" + s3test.SecretKey}
		for i, name := range cfg.Zones {
			bucket, err := t.startBucket(i)
			if err != nil {
				return fmt.Errorf("start the bucket of %s: %w", name, err)
			}
			t.Buckets = append(t.Buckets, bucket)
			cfg.URLs[name] = fmt.Sprintf("s3://%s?region=%s&endpoint=%s", bucket.Bucket(), s3test.Region, bucket.URL())
		}
		for i, z := range t.Zones {
			z.Bucket = t.Buckets[i%t.cfg.Zones%len(t.Buckets)]
		}
	}
	if t.cfg.HTTPS != nil {
		bundle := filepath.Join(t.cfg.Dir, "buckets.pem")
		if err := os.WriteFile(bundle, t.cfg.HTTPS.CertPEM, 0o644); err != nil {
			return err
		}
		cfg.Env = append(cfg.Env, "AWS_CA_BUNDLE="+bundle)
	}
	if t.hasPricesFile() {
		if err := t.writePrices(); err != nil {
			return err
		}
	}
	cfg.Minimal = t.cfg.Minimal
	t.daemons = cfg
	for i, z := range t.Zones {
		subdir := z.Name
		if i >= t.cfg.Zones {
			subdir += fmt.Sprint("-", z.Broker.ID)
		}
		if err := z.startDaemon(ctx, subdir); err != nil {
			return fmt.Errorf("start the daemon of %s: %w", z.Name, err)
		}
	}
	return nil
}

// hasPricesFile reports whether the testbed sets the daemons' relay.prices.
func (t *Testbed) hasPricesFile() bool {
	return t.cfg.FreeRequests || len(t.Buckets) > 0 && t.cfg.Relay["prices"] == ""
}

func (t *Testbed) writePrices() error {
	if len(t.Buckets) == 0 {
		return os.WriteFile(t.pricesFile(), []byte("write_1000: 0\nread_1000: 0\n"), 0o644)
	}
	class := cost.Zonal
	if t.hasRegionalBucket() {
		class = cost.Regional
	}
	var overrides cost.Prices
	if t.cfg.FreeRequests {
		overrides = cost.Prices{cost.Writes: {}, cost.Reads: {}}
	}
	return daemon.WriteAWSPrices(t.pricesFile(), class, overrides)
}

func (t *Testbed) pricesFile() string { return filepath.Join(t.cfg.Dir, "prices.yaml") }

func (z *Zone) startDaemon(ctx context.Context, subdir string) (err error) {
	t, cfg := z.testbed, z.testbed.daemons
	cfg.Dir, cfg.BrokerID, cfg.Enter, cfg.YAML = filepath.Join(t.cfg.Dir, subdir), z.Broker.ID, z.network.Enter, z.settings()
	cfg.IsBrokerDown = z.Broker.IsDown
	if err = os.MkdirAll(cfg.Dir, 0o755); err != nil {
		return err
	}
	if z.Daemon, err = daemon.New(ctx, cfg); err != nil {
		return err
	}
	if t.cfg.Upload != "" {
		maps.Copy(z.Broker.Properties, upload.Settings(z.Daemon.Target(), t.cfg.Upload))
	}
	if cfg.Minimal {
		delete(z.Broker.Properties, targetKey)
	} else {
		z.Broker.Properties[targetKey] = z.Daemon.Target()
	}
	return z.Daemon.Start(ctx)
}

// Replacement returns a second host for the zone's broker ID, with a running daemon and a stopped broker whose log
// directories are empty. The caller must close it. It is not supported with Namespaces.
func (z *Zone) Replacement(ctx context.Context) (r *Zone, err error) {
	host := fmt.Sprintf("127.0.%d.3", z.Broker.ID)
	r = &Zone{Name: z.Name, Bucket: z.Bucket, testbed: z.testbed, network: kafka.Network{Host: host, ProxyHost: host}}
	if r.Broker, err = z.Broker.Replacement(r.network); err == nil {
		err = r.startDaemon(ctx, z.Name+"-new")
	}
	if err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

// settings returns the daemon's additional YAML configuration.
func (z *Zone) settings() string {
	if cfg := z.testbed.cfg; cfg.Minimal {
		if z.testbed.hasPricesFile() {
			return fmt.Sprintf("relay: {prices: %s}\n%s", z.testbed.pricesFile(), cfg.DaemonYAML)
		}
		return cfg.DaemonYAML
	}
	var s strings.Builder
	if slices.Contains(z.testbed.daemons.Zones, z.Name) {
		fmt.Fprintf(&s, "local_zone: %s\n", z.Name)
	}
	if z.testbed.hasPricesFile() || len(z.testbed.cfg.Relay) > 0 {
		s.WriteString("relay:\n")
	}
	if z.testbed.hasPricesFile() {
		fmt.Fprintf(&s, "  prices: %s\n", z.testbed.pricesFile())
	}
	for key, value := range z.testbed.cfg.Relay {
		fmt.Fprintf(&s, "  %s: %s\n", key, value)
	}
	return s.String() + z.testbed.cfg.DaemonYAML
}

// Fail simulates an AZ outage: it kills the broker and the daemon, and fails all requests to a zonal bucket.
func (z *Zone) Fail() {
	z.Broker.Kill()
	if z.Daemon != nil {
		z.Daemon.Kill()
		if !z.testbed.hasRegionalBucket() {
			z.Bucket.Inject(s3test.Fault{Kind: s3test.Reset, Times: -1})
		}
	}
}

// Recover ends an AZ outage. The broker and the bucket keep their data.
func (z *Zone) Recover(ctx context.Context) error {
	if z.Daemon != nil {
		z.Bucket.Heal()
		if err := z.Daemon.Start(ctx); err != nil {
			return err
		}
	}
	return z.Broker.Start(ctx)
}

// UpgradeAgent restarts the broker with the current build of the agent.
func (z *Zone) UpgradeAgent(ctx context.Context) error {
	agent, err := upload.AgentOption()
	if err != nil {
		return err
	}
	if err := z.Broker.Stop(ctx); err != nil {
		return err
	}
	z.Broker.Options = []string{agent}
	return z.Broker.Start(ctx)
}

// Uninstall restarts the broker without the agent, and stops the daemon. The zone is stock afterwards.
func (z *Zone) Uninstall(ctx context.Context) error {
	if err := z.Broker.Stop(ctx); err != nil {
		return err
	}
	z.Broker.Options = nil
	delete(z.Broker.Properties, targetKey)
	if err := z.Broker.Start(ctx); err != nil {
		return err
	}
	err := z.Daemon.Stop(ctx)
	z.Daemon.Close()
	z.Daemon = nil
	return err
}

// Close kills the broker and the daemon.
func (z *Zone) Close() {
	if z.Daemon != nil {
		z.Daemon.Close()
	}
	if z.Broker != nil {
		z.Broker.Kill()
	}
}
