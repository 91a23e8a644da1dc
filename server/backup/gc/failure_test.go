package gc

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/format/frame"
)

// Each job has two windows, each with two objects of two partitions. Whichever request fails, the job keeps the pinned records, and is
// complete unless the status has an error. It completes once the requests succeed.
func TestEachRequestFails(t *testing.T) {
	const records = 4
	isGone := func(fx *fixture, value string) bool {
		for _, b := range append(fx.Buckets[:], fx.archive) {
			for _, content := range dataObjects(fx.t, b) {
				if bytes.Contains(content, []byte(value)) {
					return false
				}
			}
		}
		return true
	}
	for name, job := range map[string]struct {
		// prepare leaves the job due in the collector's next pass.
		prepare    func(*fixture, *Collector)
		isComplete func(*fixture) bool
		// deletesAll is set if no record is pinned.
		deletesAll bool
	}{
		"summarize": {
			prepare: func(*fixture, *Collector) { time.Sleep(10 * time.Minute) },
			isComplete: func(fx *fixture) bool {
				summaries := map[string]bool{}
				for _, name := range names(fx.t, fx.Quorum(), frame.Dir(cluster, broker)) {
					if strings.Contains(name, "summary") {
						summaries[name] = true
					}
				}
				return len(summaries) == 2
			},
		},
		"delete": {
			prepare: func(fx *fixture, _ *Collector) {
				expired := pinsFrom(0, records)
				expired.DeletedTopics = []*framev1.DeletedTopic{{TopicId: secretID[:]}}
				fx.putOtherPins(catalog.MarshalChecksummed(expired), 0, 1, 2)
				time.Sleep(70 * time.Minute)
			},
			isComplete: func(fx *fixture) bool { return isGone(fx, "KEEP") },
			deletesAll: true,
		},
		"archive": {
			prepare: func(fx *fixture, c *Collector) { require.NoError(fx.t, runPasses(fx.t, c, 70*time.Minute, 1)) },
			isComplete: func(fx *fixture) bool {
				return len(names(fx.t, fx.Quorum(), frame.Dir(cluster, broker))) == 0
			},
		},
		"merge": {
			prepare: func(fx *fixture, c *Collector) {
				require.NoError(fx.t, runPasses(fx.t, c, 70*time.Minute, 2))
				time.Sleep(time.Hour)
			},
			isComplete: func(fx *fixture) bool { return fx.periods() == "1h" },
		},
		"rewrite": {
			prepare: func(fx *fixture, c *Collector) {
				c.policy.mergeBelowBytes = 0
				require.NoError(fx.t, runPasses(fx.t, c, 70*time.Minute, 2))
				fx.expireSecret()
				require.NoError(fx.t, runPasses(fx.t, c, 2*time.Hour, 1))
				c.policy.rewriteCost = 0
			},
			isComplete: func(fx *fixture) bool { return isGone(fx, "SECRET") },
		},
	} {
		t.Run(name, func(t *testing.T) {
			requests := catalogtest.FailEachRequest(t, func(t *testing.T, failure *catalogtest.Failure) {
				fx := newMergeFixture(t)
				for n := range int64(records) {
					fx.Opened = catalogtest.Window.Add(time.Duration(n) * 30 * time.Second)
					fx.PutFrame(nil, fx.kept(n), fx.secret(n))
				}
				c := New(fx.options(failure.Wrap))
				job.prepare(fx, c)

				failure.Begin()
				err := runPasses(t, c, 0, 1)
				failure.End()
				require.True(t, err != nil || job.isComplete(fx), "the job is incomplete, but there is no error")
				if !job.deletesAll {
					require.GreaterOrEqual(t, fx.count("KEEP"), records)
				}

				for range 3 {
					err = runPasses(t, c, 2*Interval, 1)
				}
				require.NoError(t, err)
				require.True(t, job.isComplete(fx), "the job does not complete after the failure")
				require.Equal(t, job.deletesAll, isGone(fx, "KEEP"))
			})
			require.Greater(t, requests, 20)
			t.Logf("%d requests", requests)
		})
	}
}
