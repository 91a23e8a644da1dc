// Package zonereads has consumers read from the broker in their own zone, although none of them sets client.rack, and
// counts on the links where their records come from.
package zonereads

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/integration/harness/upload"
)

const (
	topic       = "t"
	partitions  = 6 // Each broker leads two.
	rate        = 100
	recordBytes = 10_000

	// Local is the share of a consumer's bytes that must come from its own zone.
	Local = 0.95
	// moving is how long consumers may take to go to another broker. librdkafka changes brokers once a minute at most.
	moving = 90 * time.Second
)

// Rig is a stock cluster in three zones, with the agent's jar and without daemons, a steady load, and consumers.
type Rig struct {
	Consumers []*Consumer

	dir  string
	bed  *testbed.Testbed
	load *load.Steady
}

// Start starts brokers of the version, and each client in a zone of its own.
func Start(ctx context.Context, dir, version string, clients ...Client) (_ *Rig, err error) {
	agent, err := upload.Option()
	if err != nil {
		return nil, err
	}
	r := &Rig{dir: dir}
	defer func() {
		if err != nil {
			r.Close()
		}
	}()
	r.bed, err = testbed.Start(ctx, testbed.Config{
		Dir: dir, Namespaces: true, Delay: time.Millisecond, Stock: true, ZoneReads: true,
		Kafka: kafka.Config{Version: version, Options: []string{agent}},
	})
	if err != nil {
		return nil, err
	}
	if err := r.bed.CreateTopic(ctx, topic, partitions, nil); err != nil {
		return nil, err
	}
	if r.load, err = load.StartSteady(load.SteadyConfig{
		Client: r.bed.Client(), Topic: topic, Partitions: partitions, Producers: partitions, Rate: rate, Bytes: recordBytes,
	}); err != nil {
		return nil, err
	}
	if err := os.CopyFS(dir, programs); err != nil {
		return nil, err
	}
	for i, client := range clients {
		c, err := r.start(client, r.bed.Zones[i])
		if err != nil {
			return nil, err
		}
		r.Consumers = append(r.Consumers, c)
	}
	return r, nil
}

func (r *Rig) start(client Client, zone *testbed.Zone) (*Consumer, error) {
	host, err := r.bed.Host(zone)
	if err != nil {
		return nil, err
	}
	c := &Consumer{Client: client, zone: zone, host: host}
	if err := client.start(c, r.dir, r.bed.Cluster.Addresses()); err != nil {
		return nil, fmt.Errorf("%s: %w", client.Name, err)
	}
	return c, nil
}

// Close ends everything. The files stay.
func (r *Rig) Close() {
	for _, c := range r.Consumers {
		c.close()
	}
	if r.load != nil {
		r.load.Close()
	}
	if r.bed != nil {
		r.bed.Close()
	}
}

// AwaitLocal waits until every consumer reads from its own zone.
func (r *Rig) AwaitLocal(ctx context.Context) error {
	return await.Until(ctx, moving, "consumers read in their zones", func(ctx context.Context) error {
		_, err := r.LocalShares(ctx, time.Second)
		return err
	})
}

// LocalShares returns, by client, which share of the bytes that its host got in the time d came from its own zone. It
// fails if one is too small.
func (r *Rig) LocalShares(ctx context.Context, d time.Duration) (map[string]float64, error) {
	type bytes struct{ near, far int64 }
	before := map[*Consumer]bytes{}
	for _, c := range r.Consumers {
		near, far := c.host.Received()
		before[c] = bytes{near, far}
	}
	if err := await.Sleep(ctx, d); err != nil {
		return nil, err
	}
	shares := map[string]float64{}
	var errs []error
	for _, c := range r.Consumers {
		near, far := c.host.Received()
		near, far = near-before[c].near, far-before[c].far
		share := float64(near) / float64(max(1, near+far))
		if shares[c.Name] = share; share < Local {
			errs = append(errs, fmt.Errorf("%s in %s got %d bytes from its zone and %d from others", c.Name, c.zone.Name, near, far))
		}
		errs = append(errs, c.ended())
	}
	return shares, errors.Join(errs...)
}

// LoseBroker kills the broker that the consumer reads from, and starts it again when the consumer has gone on for some
// seconds. It returns the longest time without a record.
func (r *Rig) LoseBroker(ctx context.Context, c *Consumer) (longest time.Duration, err error) {
	c.zone.Broker.Kill()
	last, at := c.read.Load(), time.Now()
	const enough = 5 * rate
	for goal := last + enough; last < goal; {
		if err := errors.Join(await.Sleep(ctx, 10*time.Millisecond), c.ended()); err != nil {
			return 0, err
		}
		if read := c.read.Load(); read > last {
			last, at = read, time.Now()
		}
		if longest = max(longest, time.Since(at)); longest > time.Minute {
			return longest, fmt.Errorf("%s has read nothing for %v", c.Name, longest)
		}
	}
	if err := c.zone.Broker.Start(ctx); err != nil {
		return longest, err
	}
	return longest, r.bed.AwaitInSync(ctx, topic)
}

// Verify stops the load, and returns when every consumer has read each record of the topic once.
func (r *Rig) Verify(ctx context.Context) error {
	if err := r.load.Stop(ctx); err != nil {
		return err
	}
	ends, err := r.bed.Admin().ListEndOffsets(ctx, topic)
	if err != nil {
		return err
	}
	var records int64
	ends.Each(func(end kadm.ListedOffset) { records += end.Offset })
	if acked := int64(r.load.Acked()); records < acked {
		return fmt.Errorf("the topic has %d records, and %d were acknowledged", records, acked)
	}
	return await.Until(ctx, time.Minute, "consumers have read the topic", func(context.Context) error {
		for _, c := range r.Consumers {
			if read := c.read.Load(); read != records {
				return fmt.Errorf("%s has read %d of %d records", c.Name, read, records)
			}
		}
		return nil
	})
}
