package testbed

import (
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/daemon"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/upload"
)

// Zone is one zone: a broker whose rack it is, the broker's daemon, and a bucket.
type Zone struct {
	Name   string
	Broker *kafka.Broker
	// Daemon is nil in a stock cluster, and Bucket there and if the daemons use something else.
	Daemon *daemon.Daemon
	Bucket *s3test.Server

	testbed *Testbed
	place   kafka.Place
}

// target is the broker's setting that says where its daemon is.
const target = "rwsm.config.target"

// keepBytes is what a bucket keeps if only followers need it: more than those that keep up ever read.
const keepBytes = 256 << 20

func (z *Zone) startBucket() error {
	options := s3test.Options{
		// Named like one in us-east-1, whose prices the daemon knows.
		Bucket: fmt.Sprintf("walbridge--use1-az%d--x-s3", z.Broker.ID),
	}
	if z.testbed.cfg.Upload == "" {
		options.Keep = keepBytes
	}
	options.Latency = map[string]time.Duration{
		s3test.PutObject: z.testbed.cfg.Append, s3test.GetObject: z.testbed.cfg.Read, s3test.HeadObject: z.testbed.cfg.Read,
	}
	if observe := z.testbed.cfg.Observe; observe != nil {
		options.Observe = func(op string, came, answered time.Time) { observe(op, answered.Sub(came)) }
	}
	if n := z.testbed.network; n != nil {
		// On a link of its own, whose bytes are not the brokers'.
		host, err := n.Add("")
		if err != nil {
			return err
		}
		if options.Listener, err = host.Listen(0); err != nil {
			return fmt.Errorf("bucket of %s: %w", z.Name, err)
		}
	}
	var err error
	z.Bucket, err = s3test.Start(options)
	return err
}

// startDaemons starts the buckets and the daemons. Each daemon has its own zone's bucket first.
func (t *Testbed) startDaemons(ctx context.Context) error {
	var names []string
	for _, z := range t.Zones {
		names = append(names, z.Name)
	}
	urls, env := t.cfg.Buckets, t.cfg.Env
	if urls == nil && t.cfg.ZonesDir == "" {
		urls = map[string]string{}
		for _, z := range t.Zones {
			if err := z.startBucket(); err != nil {
				return err
			}
			urls[z.Name] = fmt.Sprintf("s3://%s?region=%s&endpoint=%s", z.Bucket.Bucket(), s3test.Region, z.Bucket.URL())
		}
		env = []string{"AWS_ACCESS_KEY_ID=" + s3test.AccessKey, "AWS_SECRET_ACCESS_KEY=" + s3test.SecretKey}
	}
	for _, z := range t.Zones {
		dir := filepath.Join(t.cfg.Dir, z.Name)
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return fmt.Errorf("daemon of %s: %w", z.Name, err)
		}
		var err error
		z.Daemon, err = daemon.New(ctx, daemon.Config{
			Dir: dir, ClusterID: t.Cluster.ID, BrokerID: z.Broker.ID, Zones: names, ZonesDir: t.cfg.ZonesDir, URLs: urls,
			Env: env, Enter: z.place.Enter, YAML: z.settings(),
		})
		if err != nil {
			return err
		}
		if err := z.Daemon.Start(ctx); err != nil {
			return err
		}
		z.Broker.Properties[target] = z.Daemon.Target()
		if t.cfg.Upload != "" {
			maps.Copy(z.Broker.Properties, upload.Settings(z.Daemon.Target(), t.cfg.Upload))
		}
	}
	return nil
}

// settings are the daemon's beyond its zones.
func (z *Zone) settings() string {
	var s strings.Builder
	listen := "tcp://" + net.JoinHostPort(z.place.Host, strconv.Itoa(z.testbed.relayPort))
	fmt.Fprintf(&s, "local_zone: %s\nrelay:\n  listen: %s\n", z.Name, listen)
	for key, value := range z.testbed.cfg.Relay {
		fmt.Fprintf(&s, "  %s: %s\n", key, value)
	}
	return s.String() + z.testbed.cfg.Daemons
}

// Lose kills the broker and the daemon of the zone, and has its bucket fail every request.
func (z *Zone) Lose() {
	z.Broker.Kill()
	if z.Daemon != nil {
		z.Daemon.Kill()
		z.Bucket.Inject(s3test.Fault{Kind: s3test.Reset, Times: -1})
	}
}

// Return brings a lost zone back, with what its broker and its bucket had.
func (z *Zone) Return(ctx context.Context) error {
	if z.Daemon != nil {
		z.Bucket.Heal()
		if err := z.Daemon.Start(ctx); err != nil {
			return err
		}
	}
	return z.Broker.Start(ctx)
}

// Uninstall restarts the broker without the agent, and stops the daemon. The zone is stock afterwards.
func (z *Zone) Uninstall(ctx context.Context) error {
	if err := z.Broker.Stop(ctx); err != nil {
		return err
	}
	z.Broker.Options = nil
	delete(z.Broker.Properties, target)
	if err := z.Broker.Start(ctx); err != nil {
		return err
	}
	err := z.Daemon.Stop(ctx)
	z.Daemon.Close()
	z.Daemon = nil
	return err
}

func (z *Zone) close() {
	if z.Daemon != nil {
		z.Daemon.Close()
	}
	if z.Bucket != nil {
		z.Bucket.Close()
	}
}
