package trial

import (
	"context"
	"iter"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/config"
)

// The modeled brokers are numbered from 0. The number is also the broker's id.
const (
	leaderIndex        = 0
	firstFollowerIndex = 1
	followerCount      = 2
	brokerCount        = 1 + followerCount
)

// bucket is one zone's bucket.
type bucket struct {
	zone    config.Zone
	objects *inventory
	// clients has a client for each modeled broker. Real daemons share no connections, sessions or read handles either.
	clients []backends.Bucket
}

func openClients(ctx context.Context, env environment, z config.Zone, dir string) (*bucket, error) {
	b := &bucket{zone: z, objects: newInventory(dir)}
	for range brokerCount {
		client, err := env.open(ctx, z.URL)
		if err != nil {
			b.close()
			return nil, err
		}
		b.clients = append(b.clients, client)
	}
	return b, nil
}

func (b *bucket) close() {
	for _, client := range b.clients {
		_ = client.Close() // All writers are closed by now, so an error has no consequence.
	}
}

// client returns a modeled broker's client. It records its requests in the meter, and its objects in the inventory.
func (b *bucket) client(broker int, m *meter) backends.Bucket {
	return &trackedClient{Bucket: b.clients[broker], objects: b.objects, meter: m}
}

// trackedClient is the client that [bucket.client] returns.
type trackedClient struct {
	backends.Bucket
	objects *inventory
	meter   *meter
}

func (c *trackedClient) Create(ctx context.Context, name string) (backends.Writer, error) {
	c.objects.add(name)
	start := time.Now()
	w, err := c.Bucket.Create(ctx, name)
	c.objects.observeWrite(time.Since(start), err)
	if err != nil {
		c.objects.markClosed(name)
		c.meter.addError(opCreate, err)
		return nil, err
	}
	return &trackedWriter{Writer: w, client: c, name: name}, nil
}

func (c *trackedClient) ReadAt(ctx context.Context, name string, p []byte, off int64) error {
	start := time.Now()
	err := c.Bucket.ReadAt(ctx, name, p, off)
	c.meter.addGet(len(p), time.Since(start), err)
	return err
}

func (c *trackedClient) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	return func(yield func(backends.Object, error) bool) {
		for object, err := range c.Bucket.List(ctx, dir) {
			c.meter.addError(opList, err)
			if !yield(object, err) {
				return
			}
		}
	}
}

func (c *trackedClient) Delete(ctx context.Context, names []string) ([]string, error) {
	deleted, err := c.Bucket.Delete(ctx, names)
	c.meter.addError(opDelete, err)
	return deleted, err
}

// trackedWriter is a writer of a trackedClient.
type trackedWriter struct {
	backends.Writer
	client *trackedClient
	name   string
}

func (w *trackedWriter) Append(ctx context.Context, p []byte, crc uint32) error {
	start := time.Now()
	err := w.Writer.Append(ctx, p, crc)
	elapsed := time.Since(start)
	w.client.objects.observeWrite(elapsed, err)
	w.client.meter.addPut(len(p), elapsed, err)
	return err
}

func (w *trackedWriter) Close(ctx context.Context) error {
	defer w.client.objects.markClosed(w.name)
	return w.Writer.Close(ctx)
}
