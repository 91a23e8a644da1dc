package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/bench/clients"
)

// relayGroup measures the relay's latency, capacity and cost. clients/README.md defines the rows.
func relayGroup(ctx context.Context) ([]Row, error) {
	const defaultPairs = 3
	s := &relaySuite{pairs: cmp.Or(int(*pairsFlag), defaultPairs), warmUp: 2 * time.Minute}
	if s.pairs < defaultPairs {
		s.warmUp = 5 * time.Second
	}
	defer s.close()
	express := latency.Express
	return runBenchmarks(ctx,
		s.benchmark("relay.acks_all_added_p50", express, addedLatency(28, true), clients.AcksAll),
		s.benchmark("relay.end_to_end_added_p50", express, addedLatency(28, true), clients.EndToEnd),
		s.benchmark("relay.default_clients_added_p50", express, addedLatency(40, false), clients.DefaultClients),
		s.benchmark("relay.java_throughput", express, javaThroughput, clients.JavaThroughput),
		s.fleet(),
		s.benchmark("relay.dollars_per_gb", express, dollarsPerGB(0.27), clients.Bulk30),
		s.benchmark("relay.encryption_cpu", express, encryptionCPU, clients.Encryption),
		s.benchmark("relay.cpu", express, relayCPU, clients.Bulk100),
		// Last on this cluster, because deleting 1,000 partitions would disturb the next row.
		s.benchmark("relay.busy_via_store", express, shareViaStore, clients.BusyOne, clients.BusyMany),
		s.benchmark("relay.dollars_per_gb_standard", latency.Standard, dollarsPerGB(0.10), clients.Bulk30),
	)
}

// relaySuite runs one cluster at a time, which it starts on first use and after a crash.
type relaySuite struct {
	pairs   int
	warmUp  time.Duration // for each side of a scenario
	profile latency.Profile
	cluster *clients.Relay
}

func (s *relaySuite) close() {
	if s.cluster != nil {
		s.cluster.Close()
		s.cluster = nil
	}
}

func (s *relaySuite) start(ctx context.Context, profile latency.Profile) (err error) {
	if s.cluster != nil && s.profile == profile && s.cluster.ExitErr() == nil {
		return nil
	}
	s.close()
	s.profile = profile
	if s.cluster, err = clients.StartRelay(ctx, profile); err != nil {
		return err
	}
	if profile == latency.Standard { // Its only row measures bulk traffic.
		s.warmUpWith(ctx, clients.Bulk30)
	} else {
		s.warmUpWith(ctx, clients.SingleClients)
	}
	return nil
}

func (s *relaySuite) warmUpWith(ctx context.Context, scenario clients.Scenario) {
	fmt.Fprintf(os.Stderr, "bench: warming up for at most %v per side\n", s.warmUp)
	if err := s.cluster.WarmUp(ctx, scenario, s.warmUp); err != nil {
		fmt.Fprintln(os.Stderr, "bench: the warm-up failed; continuing:", err)
	}
	fmt.Fprintln(os.Stderr, "bench: warm-up done")
}

// fleet measures the fleet before and after a warm-up of its own. No other scenario has many producers, so the brokers
// compile code during its first minute, and that takes a quarter of a two-core machine.
func (s *relaySuite) fleet() benchmark {
	const name = "relay.fleet_via_store"
	warm := s.benchmark(name, latency.Express, shareViaStore, clients.Fleet)
	return benchmark{warm.rows, func(ctx context.Context) ([]Row, error) {
		if err := s.start(ctx, latency.Express); err != nil {
			return nil, err
		}
		cold, _, err := s.cluster.Measure(ctx, clients.Fleet, s.pairs, false)
		if err != nil {
			return nil, err
		}
		s.warmUpWith(ctx, clients.Fleet)
		rows, err := warm.run(ctx)
		return append(rows, report(name+"/cold", "share", cold.Worst(clients.Share).Result())), err
	}}
}

// rowsFunc returns the named row, and those reported alongside.
type rowsFunc func(name string, r clients.Results) []Row

func (s *relaySuite) benchmark(name string, p latency.Profile, rowsOf rowsFunc, cases ...clients.Scenario) benchmark {
	return benchmark{[]string{name}, func(ctx context.Context) ([]Row, error) {
		if err := s.start(ctx, p); err != nil {
			return nil, err
		}
		var all, allSlow clients.Results
		var slowErr error
		for _, scenario := range cases {
			results, slow, err := s.cluster.Measure(ctx, scenario, s.pairs, p == latency.Express)
			if results == nil {
				return nil, errors.Join(err, all.Print(os.Stderr))
			}
			all, allSlow, slowErr = append(all, results...), append(allSlow, slow...), errors.Join(slowErr, err)
		}
		rows := rowsOf(name, all)
		if slowErr == nil && allSlow != nil {
			for _, r := range rowsOf(name, allSlow) {
				r.Name, r.Want, r.OK = r.Name+"/"+latency.ExpressSlow.Name, "reported", true
				if r.Unit != "share" && r.Unit != "$/GB" { // These two show a fallback by themselves.
					r = r.provided(viaStore(allSlow))
				}
				rows = append(rows, r)
			}
		}
		return rows, errors.Join(slowErr, all.Print(os.Stderr))
	}}
}

// provided adds a condition to the row's target, and shows the condition's value.
func (r Row) provided(condition Row) Row {
	r.Want += fmt.Sprintf("; %s (%.3g)%s", condition.Name, condition.Value, condition.Want[len("value"):])
	r.OK = r.OK && condition.OK
	return r
}

// viaStore keeps a fallback to direct replication from meeting a target.
func viaStore(r clients.Results) Row {
	return atLeast("share", "", r.Worst(clients.Share).Result(), 0.9)
}

// atFullRate requires the producers to keep their rate in every round.
func atFullRate(r clients.Results) Row {
	lowest := r.Worst(clients.RateKept).Result()
	for _, c := range r {
		if c.Metric == clients.RateKept {
			lowest = min(lowest, slices.Min(c.Walbridge))
		}
	}
	return atLeast("rate kept", "", lowest, 0.97)
}

func addedLatency(limit float64, boundsPuts bool) rowsFunc {
	return func(name string, r clients.Results) []Row {
		p50 := atMost(name, "ms", r.Worst(clients.P50).Result(), limit).provided(viaStore(r))
		if boundsPuts {
			p50 = p50.provided(atMost("PUTs/s", "", r.Worst(clients.PutRate).Result(), 100))
		}
		p99 := report(name[:len(name)-len("50")]+"99", "ms", r.Worst(clients.P99).Result()).provided(viaStore(r))
		return []Row{p50, p99}
	}
}

func javaThroughput(name string, r clients.Results) []Row {
	c := r.Worst(clients.Throughput)
	return []Row{atLeast(name, "MB/s", c.Walbridge.Median(), 14).withBaseline(c.Stock.Median()).provided(viaStore(r))}
}

func shareViaStore(name string, r clients.Results) []Row {
	return []Row{atLeast(name, "share", r.Worst(clients.Share).Result(), 0.9).provided(atFullRate(r))}
}

func relayCPU(name string, r clients.Results) []Row {
	c := r.Worst(clients.CPU)
	row := compare(name, "CPU-s/GB", c.Walbridge.Median(), c.Stock.Median(), "<=", 1.3)
	return []Row{row.provided(viaStore(r)).provided(atFullRate(r))}
}

func encryptionCPU(name string, r clients.Results) []Row {
	c := r.Worst(clients.EncryptionCPU)
	row := compare(name, "CPU-s/GB", c.Walbridge.Median(), c.Stock.Median(), "<=", 1.1)
	return []Row{row.provided(viaStore(r))}
}

func dollarsPerGB(limit float64) rowsFunc {
	return func(name string, r clients.Results) []Row {
		c := r.Worst(clients.Cost)
		return []Row{compare(name, "$/GB", c.Walbridge.Median()/100, c.Stock.Median()/100, "<=", limit)}
	}
}
