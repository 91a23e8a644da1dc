package main

import (
	"cmp"
	"context"
	"flag"
	"os"

	"github.com/walbridge/walbridge/bench/clients"
)

var pairsFlag = flag.Uint("pairs", 0, "interleaved pairs of the clients and relay groups; if set, nothing is stored")

// clientsGroup measures the effect on clients with default settings. clients/README.md defines the rows.
func clientsGroup(ctx context.Context) ([]Row, error) {
	results, err := clients.Run(ctx, cmp.Or(int(*pairsFlag), 5))
	if err != nil {
		return nil, err
	}
	worst := func(m clients.Metric) float64 { return results.Worst(m).Result() }
	stock := results.Worst(clients.Throughput).Stock.Median()
	return []Row{
		compare("clients.max_throughput", "MB/s", stock*worst(clients.Throughput), stock, ">=", 0.9),
		atMost("clients.direct_added_p50", "ms", worst(clients.DirectLatency), 2.5),
		atLeast("clients.bulk_via_store", "share", worst(clients.BulkShare), 0.95),
		atMost("clients.route_change_stall", "ms", worst(clients.RouteStall), 100),
		report("clients.relayed_end_to_end_added_p50", "ms", worst(clients.BulkLatency)),
	}, results.Print(os.Stdout)
}
