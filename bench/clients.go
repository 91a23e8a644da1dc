package main

import (
	"context"
	"flag"
	"fmt"
	"os"

	"github.com/walbridge/walbridge/bench/clients"
)

const defaultPairs = 5

var clientPairs = flag.Int("pairs", defaultPairs, "interleaved pairs of the clients group; shorter runs are not stored")

// clientsGroup measures the effect on clients with default settings. clients/README.md defines the rows.
func clientsGroup(ctx context.Context) ([]Row, error) {
	if *clientPairs < 1 {
		return nil, fmt.Errorf("-pairs %d: must be at least 1", *clientPairs)
	}
	results, err := clients.Run(ctx, *clientPairs, bucketPut, bucketRead)
	if err != nil {
		return nil, err
	}
	worst := func(m clients.Metric) float64 { return results.Worst(m).Result() }
	stock, share := results.Worst(clients.Throughput).Stock.Median(), worst(clients.BulkShare)
	return []Row{
		compare("clients.max_throughput", "MB/s", stock*worst(clients.Throughput), stock, ">=", 0.9),
		atMost("clients.direct_added_p50", "ms", worst(clients.DirectLatency), 2.5),
		{Name: "clients.bulk_via_store", Unit: "share", Value: share, Want: "value >= 0.95", OK: share >= 0.95},
		atMost("clients.route_change_stall", "ms", worst(clients.RouteStall), 100),
		report("clients.relayed_end_to_end_added_p50", "ms", worst(clients.BulkLatency)),
	}, results.Print(os.Stdout)
}
