// Package savings implements `walbridge savings` and `walbridge exporter`, which measure a cluster's cross-AZ bill.
package savings

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/walbridge/walbridge/internal/usage"
	"github.com/walbridge/walbridge/report/cluster"
	"github.com/walbridge/walbridge/report/plan"
	"github.com/walbridge/walbridge/report/plan/relaycost"
	"github.com/walbridge/walbridge/report/render"
	"github.com/walbridge/walbridge/server/cost"
)

// Options configure [Run].
type Options struct {
	Source
	// Format is a key of [render.Formats].
	Format string
	// From is the path of a saved report. If it is set, only Format applies too.
	From     string
	Duration time.Duration
	// LatenciesPath is the path of an optional report of walbridge trial.
	LatenciesPath string
	// BucketClass is empty if both classes may be recommended.
	BucketClass cost.Class
	Assumed     cluster.Assumptions
	Tools       plan.ToolOptions
}

// Run measures the cluster or loads a saved report, and prints the report. It prints a partial report too, and then fails.
func Run(ctx context.Context, o Options, stdout, stderr io.Writer) error {
	if o.From != "" {
		report, err := render.Load(o.From)
		if err != nil {
			return usage.Errorf("--from: %w", err)
		}
		return o.print(report, stdout, stderr)
	}
	report, measureErr := o.buildReport(ctx, stderr)
	if report == nil {
		return measureErr
	}
	return errors.Join(o.print(report, stdout, stderr), measureErr, report.Err())
}

func (o Options) print(report *plan.Report, stdout, stderr io.Writer) error {
	if o.Format != "text" { // The summary comes first, so that it does not interrupt the page in a container's log.
		if err := render.Summary(stderr, report); err != nil {
			return err
		}
	}
	return render.Formats[o.Format](stdout, report)
}

// buildReport measures the cluster. It returns both a report and an error if a failure ended the measurement early.
func (o Options) buildReport(ctx context.Context, stderr io.Writer) (*plan.Report, error) {
	var latencies relaycost.Latencies
	if o.LatenciesPath != "" {
		if err := latencies.Load(o.LatenciesPath); err != nil {
			return nil, usage.Errorf("--latencies: %w", err)
		}
	}
	overrides, err := o.readOverrides()
	if err != nil {
		return nil, err
	}
	kafka, err := o.Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer kafka.Close()
	described, err := cluster.Describe(ctx, kafka)
	if err != nil {
		return nil, fmt.Errorf("cluster at %s: %w", o.Bootstrap, err)
	}
	described.Platform = cmp.Or(o.Platform, described.Platform)

	m := startMeasurement(ctx, kafka, described, o.Subnets)
	if err := o.checkSubnets(described); err != nil {
		return nil, err
	}
	cloud := o.prices(described)
	cloud.Name = cmp.Or(cloud.Name, o.PricesPath)
	plan.OverridePrices(cloud, cmp.Or(o.BucketClass, cost.Zonal), overrides)
	if plan.NoBillReason(described, cloud) != "" {
		return plan.NewUnmeasuredReport(described, cloud, time.Now()), nil
	}
	if err := plan.CompletePrices(cloud, described); err != nil {
		return nil, usage.Wrap(err)
	}
	return m.report(ctx, o.Duration, stderr, plan.Input{
		Cloud:       cloud,
		Latencies:   &latencies,
		BucketClass: o.BucketClass,
		Assumed:     o.Assumed,
		Tools:       o.Tools,
	})
}
