package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/server/relay/cost"
	"github.com/walbridge/walbridge/server/relay/inlinepolicy"
	"github.com/walbridge/walbridge/server/relay/relaytest"
)

// followersCost relays the KIP's workload, 30 MB/s in 1,000 partitions, from one leader. It prices the bucket
// requests and the remaining cross-AZ traffic.
func followersCost(ctx context.Context) ([]Row, error) {
	const rate, seconds, batch, partitions = 30e6, 15, 4096, 1000
	plan := faulty.NewPlan(1)
	plan.Set(faulty.Faults{Latency: faulty.LogNormal(5*time.Millisecond, 15*time.Millisecond)}, faulty.Append)
	plan.Set(faulty.Faults{Latency: faulty.LogNormal(4*time.Millisecond, 12*time.Millisecond)}, faulty.Read)
	bucket := faulty.Wrap(mem.New(mem.Options{Appends: 1, CreateOnAppend: true}), plan)
	c, err := relaytest.Start(relaytest.Options{
		Hosts: 3, Zones: []backends.Zone{{Name: "a", Bucket: bucket}}, StoreTimeout: 50 * time.Millisecond,
		// The defaults of relay.requests_per_second, min_object_size and linger.
		Policy: inlinepolicy.Policy{Requests: 100, MinObjectSize: 128 << 10, Linger: 20 * time.Millisecond},
		Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return nil, err
	}
	defer c.Close()
	log := &syntheticLog{start: time.Now(), rate: rate / batch, partitions: partitions, size: batch}
	log.template = relaytest.Batch(0, batch)
	read := log.read
	c.Hosts[0].Respond.Store(&read)

	end := time.Now().Add(seconds * time.Second)
	errs := make(chan error, 2)
	for _, h := range c.Hosts[1:] {
		if err := h.AwaitLeaders(2); err != nil {
			return nil, err
		}
		f, connectErr := h.Connect(1)
		if connectErr != nil {
			return nil, connectErr
		}
		go func() {
			defer f.Close()
			for time.Now().Before(end) && ctx.Err() == nil {
				if _, err := f.Fetch(h.ID); err != nil {
					errs <- err
					return
				}
			}
			errs <- ctx.Err()
		}()
	}
	for range 2 {
		if err := <-errs; err != nil {
			return nil, err
		}
	}
	leader := c.Hosts[0].Relay.Status()
	var writes, written, reads, readBytes, crossAZBytes float64
	for _, z := range leader.Zones {
		writes, written = writes+float64(z.Frames), written+float64(z.Bytes)
	}
	for _, p := range leader.Peers {
		crossAZBytes += float64(p.WireBytes)
	}
	for _, h := range c.Hosts[1:] {
		for _, p := range h.Relay.Status().Peers {
			reads, readBytes = reads+float64(p.Reads), readBytes+float64(p.ReadBytes)
		}
	}
	aws, err := cost.ListPrices().Cloud("aws-us-east-1")
	if err != nil {
		return nil, err
	}
	produced := float64(log.produced()) / 1e9
	dollars := aws.Prices.Dollars(cost.Usage{
		cost.Writes: writes, cost.Reads: reads, cost.Written: written, cost.Read: readBytes, cost.CrossZone: crossAZBytes,
	})
	stock := aws.Prices.Dollars(cost.Usage{cost.CrossZone: 2e9}) // a GB, to two other zones
	fmt.Printf("followers.dollars_per_gb: %.2f GB, %.0f writes of %.0f KB, %.0f reads of %.0f KB, %.1f %% cross-AZ\n",
		produced, writes, written/writes/1e3, reads, readBytes/reads/1e3, crossAZBytes/produced/2e7)
	return []Row{compare("followers.dollars_per_gb", "$", dollars/produced, stock, "<=", 0.3)}, nil
}

// syntheticLog simulates a leader that appends rate batches per second to its partitions, round-robin.
type syntheticLog struct {
	start            time.Time
	rate             float64
	partitions, size int
	template         []byte

	mu   sync.Mutex
	next map[int32]int // index of the next batch, by replica ID
}

func (l *syntheticLog) produced() (bytes int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, n := range l.next {
		bytes = max(bytes, n*l.size)
	}
	return bytes
}

// read returns a Fetch response with the replica's next batches, up to Kafka's default limit of 10 MiB.
func (l *syntheticLog) read(replica int32) []byte {
	l.mu.Lock()
	if l.next == nil {
		l.next = map[int32]int{}
	}
	from := l.next[replica]
	l.mu.Unlock()
	end := int(time.Since(l.start).Seconds() * l.rate)
	for ; end <= from; end = int(time.Since(l.start).Seconds() * l.rate) {
		time.Sleep(100 * time.Microsecond)
	}
	end = min(end, from+10<<20/l.size)
	batches := make([][]byte, l.partitions)
	for k := from; k < end; k++ {
		p, offset := k%l.partitions, k/l.partitions*5
		b := slices.Clone(l.template)
		binary.BigEndian.PutUint64(b, uint64(offset))
		binary.BigEndian.PutUint32(b[17:], uint32(k)) // A unique value in the CRC field.
		batches[p] = append(batches[p], b...)
	}
	l.mu.Lock()
	l.next[replica] = end
	l.mu.Unlock()
	return relaytest.Response(int64(from/l.partitions*5), batches...)
}
