// Package protocols has followers replicate through the store with every security protocol that brokers speak to each
// other.
package protocols

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/cases"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// way is a case: how brokers speak to each other.
type way struct {
	// Kafka's names.
	protocol, mechanism string
	// strangers have daemons with certificates that no broker takes for a broker's: fetches must be direct.
	strangers bool
	// quick has CI run the case, too.
	quick bool
}

var all = []way{
	{protocol: "PLAINTEXT"},
	{protocol: "SSL", quick: true},
	{protocol: "SSL", strangers: true},
	{protocol: "SASL_PLAINTEXT", mechanism: "PLAIN"},
	{protocol: "SASL_PLAINTEXT", mechanism: "SCRAM-SHA-256"},
	{protocol: "SASL_SSL", mechanism: "PLAIN"},
	{protocol: "SASL_SSL", mechanism: "SCRAM-SHA-512", quick: true},
}

// Run runs a cluster of the version, empty for the newest, with each protocol, or only with those that differ most.
func Run(ctx context.Context, dir, version string, quick bool, try cases.Try) error {
	for _, w := range all {
		if quick && !w.quick {
			continue
		}
		dir := filepath.Join(dir, w.name())
		if err := os.Mkdir(dir, 0o755); err != nil {
			return err
		}
		try(w.name(), func() error {
			ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
			defer cancel()
			return w.run(ctx, dir, version)
		})
	}
	return ctx.Err()
}

func (w way) name() string {
	name := strings.ToLower(strings.ReplaceAll(strings.Trim(w.protocol+"_"+w.mechanism, "_"), "-", "_"))
	if w.strangers {
		name += "_strangers"
	}
	return name
}

const (
	topic      = "t"
	partitions = 4
	records    = 100
)

// run starts two brokers, and has them replicate through their daemons, directly, and through their daemons again.
func (w way) run(ctx context.Context, dir, version string) error {
	certificates, err := newCertificates(dir)
	if err != nil {
		return err
	}
	cfg := testbed.Config{Dir: dir, Zones: 2, RelayAll: true, Kafka: w.brokers(certificates), Daemons: w.daemons(certificates)}
	cfg.Kafka.Version, cfg.Kafka.Heap = version, "384m"
	bed, err := testbed.Start(ctx, cfg)
	if err != nil {
		return err
	}
	defer bed.Close()
	if err := bed.CreateTopic(ctx, topic, partitions, nil); err != nil {
		return err
	}
	client, err := kgo.NewClient(append(bed.Client(), kgo.DefaultProduceTopic(topic))...)
	if err != nil {
		return err
	}
	defer client.Close()
	for _, relayed := range []bool{true, false, true} {
		if w.strangers {
			err = errors.Join(bed.SetRelay(ctx, relayed), direct(ctx, bed))
		} else {
			err = bed.Relay(ctx, relayed)
		}
		if err != nil {
			return err
		}
		for range records {
			if err := client.ProduceSync(ctx, kgo.SliceRecord(make([]byte, 1000))).FirstErr(); err != nil {
				return fmt.Errorf("through the daemons %t: %w", relayed, err)
			}
		}
		if err := bed.AwaitInSync(ctx, topic); err != nil {
			return err
		}
	}
	_, err = bed.CompareReplicas(ctx, topic)
	return errors.Join(err, bed.ExitErr())
}

// direct waits until fetches are direct, either because that is wanted or because the brokers take no daemon for a broker.
func direct(ctx context.Context, bed *testbed.Testbed) error {
	return await.Until(ctx, time.Minute, "fetches are direct", func(ctx context.Context) error {
		for _, z := range bed.Zones {
			status, err := z.Status(ctx)
			if err != nil {
				return err
			}
			for _, p := range status.GetRelay().GetPeers() {
				why := p.GetFallbackReason()
				if !strings.Contains(why, "ClusterAction") && !strings.Contains(why, "relay.enable") {
					return fmt.Errorf("broker %d fetches from broker %d directly because %q", z.Broker.ID, p.GetBrokerId(), why)
				}
			}
		}
		return nil
	})
}
