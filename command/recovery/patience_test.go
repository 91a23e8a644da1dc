package recovery

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
)

// failFor makes an operation fail in all buckets for a time.
func failFor(buckets *[3]backends.Bucket, op faulty.Op, err error, d time.Duration) (stop func() bool) {
	plan := faulty.NewPlan(1)
	plan.Set(faulty.Faults{Fail: 1, Err: err}, op)
	for i, b := range buckets {
		buckets[i] = faulty.Wrap(b, plan)
	}
	return time.AfterFunc(d, func() { plan.Set(faulty.Faults{}, op) }).Stop
}

func TestRestoreOutlastsAFailure(t *testing.T) {
	for _, op := range []faulty.Op{faulty.List, faulty.Read, faulty.Create, faulty.Seal} {
		for _, err := range []error{backends.ErrThrottled, errInjected} {
			t.Run(fmt.Sprint(op, ", ", err), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := newScene(t)
					for i := range s.Buckets {
						s.Buckets[i] = mem.New(mem.Options{Seals: true})
					}
					s.store(0, 9)
					s.storePin()
					failFor(&s.Buckets, op, err, 30*time.Second)
					start := time.Now()
					ok, output := s.restore()
					require.True(t, ok, output)
					require.Contains(t, output, "orders-0 0 to 9")
					require.GreaterOrEqual(t, time.Since(start), 30*time.Second)
				})
			})
		}
	}
}

func TestReplayOutlastsThrottling(t *testing.T) {
	for _, op := range []faulty.Op{faulty.List, faulty.Read} {
		synctest.Test(t, func(t *testing.T) {
			s := newReplayScene(t, "a b c")
			failFor(&s.Buckets, op, backends.ErrThrottled, 30*time.Second)
			report, text, err := s.replay()
			require.NoError(t, err)
			require.True(t, report.OK, text)
			require.Equal(t, map[int32][]string{0: {"a", "b", "c"}}, s.consumeTarget())
		})
	}
}

func TestPatienceEnds(t *testing.T) {
	for cause, want := range map[error]time.Duration{
		errInjected:        patience,
		backends.ErrDenied: 0,
		backends.MarkPermanent(errors.New("no such bucket")): 0,
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newReplayScene(t, "a")
			defer failFor(&s.Buckets, faulty.List, cause, time.Hour)()
			start := time.Now()
			_, err := s.job.List(t.Context(), false)
			require.ErrorContains(t, err, cause.Error())
			require.InDelta(t, want.Seconds(), time.Since(start).Seconds(), want.Seconds()/10)
		})
	}
}
