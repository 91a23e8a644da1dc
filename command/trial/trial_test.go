package trial

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/smithy-go"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/cost"
	"github.com/walbridge/walbridge/server/relay/health"
)

const (
	putLatency = 7 * time.Millisecond
	getLatency = 3 * time.Millisecond
	// secret is part of every name that a report must not contain.
	secret = "hush"
	// foreignObject belongs to a daemon that shares the bucket.
	foreignObject = "cluster/1/object"
)

// fixture is a trial on a bucket in memory. It must be used under synctest.
type fixture struct {
	*Trial
	store *mem.Bucket
	plan  *faulty.Plan
	// wrap decorates the store for each client.
	wrap func(backends.Bucket) backends.Bucket
}

// sharedStore lets several clients use one store.
type sharedStore struct{ backends.Bucket }

func (sharedStore) Close() error { return nil }

func (s sharedStore) Caps() backends.Caps { return backends.Caps{Appends: 1, MaxAppend: 1 << 30} }

func newFixture(t *testing.T, rate float64, duration time.Duration) *fixture {
	c := config.Default()
	c.Zones = []config.Zone{{Name: secret, URL: "s3://hush--use1-az4--x-s3/hush?region=us-east-1&endpoint=http://hush"}}
	aws, err := cost.ListPrices().Cloud("aws-us-east-1")
	require.NoError(t, err)
	storage := cost.Storage{Class: cost.Zonal, Prices: aws.Prices[cost.Zonal]}
	f := &fixture{
		Trial: New(Options{Config: c, Storage: storage, Rate: rate, Duration: duration}),
		store: mem.New(mem.Options{}),
		plan:  faulty.NewPlan(1),
		wrap:  func(b backends.Bucket) backends.Bucket { return b },
	}
	require.NoError(t, backends.Write(t.Context(), f.store, foreignObject, []byte{1}))
	f.plan.Set(faulty.Faults{Latency: faulty.Constant(putLatency)}, faulty.Append)
	f.plan.Set(faulty.Faults{Latency: faulty.Constant(getLatency)}, faulty.Read)
	f.env = environment{
		open: func(context.Context, string) (backends.Bucket, error) {
			return f.wrap(faulty.Wrap(sharedStore{f.store}, f.plan)), nil
		},
		checkRoutes: func(context.Context, *config.Config) []backends.Finding { return nil },
		checkBucket: func(context.Context, *config.Config, config.Zone) []backends.Finding { return nil },
		cpuTime:     func() time.Duration { return 0 },
	}
	return f
}

// run runs the trial, calls onLoad when the checks have passed, and verifies that the report has no identifier.
func (f *fixture) run(ctx context.Context, t *testing.T, onLoad func()) (*Report, error) {
	report, err := f.Run(ctx, Observer{
		OnFinding: func(backends.Finding) {},
		OnStage: func(stage string) {
			if stage == "starting the relay" && onLoad != nil {
				onLoad()
			}
		},
	})
	encoded, jsonErr := json.Marshal(report)
	require.NoError(t, jsonErr)
	require.NotContains(t, string(encoded), secret)
	require.NotContains(t, string(encoded), DirPrefix)
	return report, err
}

func (f *fixture) objects(t *testing.T) []string {
	var names []string
	for object, err := range f.store.List(t.Context(), "") {
		require.NoError(t, err)
		names = append(names, object.Name)
	}
	return names
}

// requireClean waits for any late write, and then requires that only the foreign object exists.
func (f *fixture) requireClean(t *testing.T) {
	time.Sleep(time.Minute)
	require.Equal(t, []string{foreignObject}, f.objects(t))
}

func TestTrialRecoversInjectedLatencies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, 10e6, 6*time.Second)
		report, err := f.run(t.Context(), t, nil)
		require.NoError(t, err)
		f.requireClean(t)
		require.True(t, report.Passed)
		require.Empty(t, report.Errors)
		require.Equal(t, []BucketInfo{{Backend: "s3", Region: "us-east-1", ZoneID: "use1-az4"}}, report.Buckets)

		load := report.Load
		require.InEpsilon(t, 10e6, load.BytesPerSecond, 0.01)
		require.False(t, load.HostOverloaded)
		require.Less(t, load.InlineShare, 0.005, "only the last upload, which is cut short, may be too small to store")
		require.InDelta(t, load.InlineShare, load.InlineShares[health.BelowMinSize], 1e-9)
		require.InEpsilon(t, 7, load.Put.P50, 0.01)
		require.InEpsilon(t, 3, load.Get.P99, 0.01)
		require.Equal(t, followerCount*load.Put.Count, load.Get.Count)
		require.Len(t, report.Latencies, len(sampledSizes))
		for _, m := range report.Latencies {
			require.InEpsilon(t, 7, m.Append.P50, 0.01)
			require.InEpsilon(t, 3, m.Read.P50, 0.01)
		}

		// The median record waits for half of an upload interval, one PUT and one GET.
		intervalMillis := 1000 * load.Seconds / float64(load.Put.Count)
		require.InDelta(t, intervalMillis/2+7+3, load.Delay.P50, 1)

		// The list prices of S3 Express: per GB written and read twice, per request, and 1 % of polling across AZs.
		gigabytes := load.BytesPerSecond * load.Seconds / gigabyte
		requests := (0.00113*float64(load.Put.Count) + 0.00003*float64(load.Get.Count)) / 1000
		require.InEpsilon(t, 0.0032+2*0.0006+requests/gigabytes+0.01*0.04, load.DollarsPerGB, 0.03)
		require.InEpsilon(t, 0.04, load.StockDollarsPerGB, 1e-9)

		billed := 0.0
		for _, line := range report.Bill {
			billed += line.Dollars
		}
		require.Equal(t, "Requests-XZ-Tier1", report.Bill[0].UsageType)
		require.InEpsilon(t, f.EstimatedCost(), billed, 0.25)
	})
}

func TestTrialReportsFailures(t *testing.T) {
	throttled := fmt.Errorf("s3://%s: %w: %w", secret, backends.ErrThrottled, &smithy.GenericAPIError{Code: "SlowDown"})
	for name, tc := range map[string]struct {
		op     faulty.Op
		faults faulty.Faults
		reason health.Reason
		want   string
	}{
		"throttled writes": {faulty.Append, faulty.Faults{Fail: 1, Err: throttled}, health.StoreUnavailable, "put throttled, SlowDown"},
		"lost responses":   {faulty.Append, faulty.Faults{DropResponse: 1}, health.StoreUnavailable, "put timeout"},
		"corrupt reads":    {faulty.Read, faulty.Faults{Corrupt: 1}, health.ReadFailed, "fetch corrupt"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t, 10e6, 2*time.Second)
				report, err := f.run(t.Context(), t, func() { f.plan.Set(tc.faults, tc.op) })
				require.ErrorContains(t, err, "the trial failed")
				f.requireClean(t)
				require.Equal(t, LoadFailed, report.Outcome)
				require.False(t, report.Passed)
				require.Contains(t, fmt.Sprint(report.Errors), tc.want)
				require.Equal(t, 1.0, report.Load.InlineShare)
				require.Positive(t, report.Load.InlineShares[tc.reason])
				require.Greater(t, report.Load.DollarsPerGB, report.Load.StockDollarsPerGB)
			})
		})
	}
}

// lateStore fails each write once isLate is set, and executes it five seconds later.
type lateStore struct {
	backends.Bucket
	isLate *atomic.Bool
}

func (s lateStore) Create(ctx context.Context, name string) (backends.Writer, error) {
	if !s.isLate.Load() {
		return s.Bucket.Create(ctx, name)
	}
	time.AfterFunc(5*time.Second, func() { _ = backends.Write(context.Background(), s.Bucket, name, []byte{1}) })
	return nil, context.DeadlineExceeded
}

func TestTrialDeletesLateWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, 10e6, time.Second)
		var isLate atomic.Bool
		f.wrap = func(b backends.Bucket) backends.Bucket { return lateStore{b, &isLate} }
		report, _ := f.run(t.Context(), t, func() { isLate.Store(true) })
		require.False(t, report.ObjectsRemain)
		f.requireClean(t)
	})
}

func TestTrialCanBeInterruptedAtAnyTime(t *testing.T) {
	for after := time.Duration(0); after < time.Second; after += 47 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture(t, 10e6, time.Hour)
			ctx, cancel := context.WithTimeout(t.Context(), after)
			defer cancel()
			start := time.Now()
			report, err := f.run(ctx, t, nil)
			require.ErrorContains(t, err, "interrupted", after)
			require.Equal(t, Interrupted, report.Outcome)
			require.Less(t, time.Since(start), after+time.Second)
			f.requireClean(t)
		})
	}
}

func TestTrialExpiresObjectsWhileItRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, 0.1e6, time.Minute)
		first := f.dir + fmt.Sprintf("/samples/0-%d", sampledSizes[0])
		var early, late []string
		done := make(chan struct{})
		go func() {
			defer close(done)
			time.Sleep(objectLifetime / 2)
			early = f.objects(t)
			time.Sleep(objectLifetime)
			late = f.objects(t)
		}()
		report, err := f.run(t.Context(), t, nil)
		<-done
		require.NoError(t, err)
		require.Contains(t, early, first)
		require.NotContains(t, late, first)
		require.Equal(t, map[health.Reason]float64{health.BelowMinSize: 1}, report.Load.InlineShares)
	})
}

func TestTrialReportsRemainingObjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, 10e6, time.Second)
		report, err := f.run(t.Context(), t, func() { f.plan.Set(faulty.Faults{Hang: 1}, faulty.Delete) })
		require.True(t, report.ObjectsRemain)
		require.ErrorContains(t, err, "objects may remain in the directory "+f.dir)
		require.Regexp(t, `\d+ objects could not be deleted`, err.Error())
	})
}

// unfilteredStore lists the whole bucket for any directory.
type unfilteredStore struct{ backends.Bucket }

func (s unfilteredStore) List(ctx context.Context, _ string) iter.Seq2[backends.Object, error] {
	return s.Bucket.List(ctx, "")
}

func TestTrialDeletesOnlyItsOwnObjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, 10e6, time.Second)
		f.wrap = func(b backends.Bucket) backends.Bucket { return unfilteredStore{b} }
		_, err := f.run(t.Context(), t, nil)
		require.NoError(t, err)
		f.requireClean(t)
	})
	for _, dir := range []string{"", "cluster", DirPrefix, newDir() + "/..", strings.TrimPrefix(newDir(), DirPrefix)} {
		_, err := Delete(t.Context(), nil, dir)
		require.ErrorContains(t, err, "not the directory of a trial")
	}
}

func TestTrialRejectsNATRoute(t *testing.T) {
	for _, ignoreRoute := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture(t, 10e6, time.Second)
			f.opts.IgnoreRoute = ignoreRoute
			f.env.checkRoutes = func(context.Context, *config.Config) []backends.Finding {
				return []backends.Finding{{Verdict: backends.Problem, Check: "route", Detail: "through nat-" + secret}}
			}
			report, err := f.run(t.Context(), t, nil)
			require.Equal(t, backends.Problem, report.Route)
			if ignoreRoute {
				require.NoError(t, err)
				var text strings.Builder
				require.NoError(t, report.WriteText(&text))
				require.Contains(t, text.String(), "the bill may also show NAT gateway traffic")
				require.NotContains(t, text.String(), "no NAT gateway traffic")
				return
			}
			require.ErrorContains(t, err, "--ignore-route")
			require.Equal(t, RouteRejected, report.Outcome)
			require.Empty(t, f.buckets, "no bucket was opened")
		})
	}
}

func TestTrialDetectsOverloadedHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, 10e6, time.Second)
		start := time.Now()
		f.env.cpuTime = func() time.Duration { return 1024 * time.Since(start) }
		report, err := f.run(t.Context(), t, nil)
		require.NoError(t, err)
		var text strings.Builder
		require.NoError(t, report.WriteText(&text))
		require.Contains(t, text.String(), "too slow or too busy for 10.0 MB/s")

		late := production{elapsed: time.Second, batches: 90, skippedBatches: 10}
		require.True(t, f.loadReport(late, 0, &followerTotals{}).HostOverloaded)
	})
	l := leader{batchInterval: time.Millisecond, maxLateness: 25 * time.Millisecond}
	require.Zero(t, l.batchesToSkip(25*time.Millisecond, 45))
	require.Equal(t, 100, l.batchesToSkip(100*time.Millisecond, 120))
}

func TestErrorCodeHasNoServerText(t *testing.T) {
	require.Equal(t, "other", errorCode(errors.New(secret)))
	require.Equal(t, "other", errorCode(&smithy.GenericAPIError{Code: secret, Message: secret}))
	require.Equal(t, "other, gRPC Unavailable", errorCode(fmt.Errorf("gs://hush: %w", status.Error(codes.Unavailable, secret))))
	private := config.Zone{URL: "s3://hush--hush1-az1--x-s3?endpoint=http://hush"}
	require.NotContains(t, fmt.Sprint(describeBucket(private)), secret)
	require.Empty(t, describeBucket(config.Zone{URL: "s3://b?region=hush-east-1&endpoint=http://hush"}).Region)
}
