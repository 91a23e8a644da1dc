package load

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestChecker(t *testing.T) {
	plain, transactional := SteadyConfig{NonIdempotent: true}, SteadyConfig{Transactional: true}
	unordered := SteadyConfig{NonIdempotent: true, MayReorder: true}
	swapOffsets := func(r *kgo.Record) { r.Offset ^= 1 }
	// The history is one burst of records 0 and 1, acknowledged (if at all) at offsets 0 and 1 of partition 0.
	for name, tc := range map[string]struct {
		cfg     SteadyConfig
		outcome outcome
		log     []int
		damage  func(*kgo.Record)
		want    string
	}{
		"complete":             {outcome: acked, log: []int{0, 1}},
		"failed records":       {outcome: indeterminate, log: []int{1}},
		"lost":                 {outcome: acked, log: []int{0}, want: "lost: 1"},
		"duplicated":           {outcome: acked, log: []int{0, 1, 1}, want: "duplicated: 1"},
		"reordered":            {outcome: indeterminate, log: []int{1, 0}, want: "out of order"},
		"never sent":           {outcome: acked, log: []int{0, 1, 2}, want: "never sent"},
		"moved":                {outcome: acked, log: []int{0, 1}, damage: func(r *kgo.Record) { r.Offset++ }, want: "moved"},
		"wrong partition":      {log: []int{0}, damage: func(r *kgo.Record) { r.Partition++ }, want: "wrong partition"},
		"corrupt header":       {log: []int{0}, damage: func(r *kgo.Record) { r.Value[15] ^= 1 }, want: "corrupt"},
		"corrupt body":         {log: []int{0}, damage: func(r *kgo.Record) { r.Value[99] ^= 1 }, want: "corrupt"},
		"truncated":            {log: []int{0}, damage: func(r *kgo.Record) { r.Value = r.Value[:3] }, want: "corrupt"},
		"plain retry":          {cfg: plain, outcome: acked, log: []int{0, 1, 0}},
		"plain late failure":   {cfg: plain, outcome: indeterminate, log: []int{1, 0}},
		"plain reordered":      {cfg: plain, outcome: acked, log: []int{1, 0}, want: "out of order"},
		"plain lost":           {cfg: plain, outcome: acked, log: []int{0, 0}, want: "lost: 1"},
		"unordered retry":      {cfg: unordered, outcome: acked, log: []int{1, 0}, damage: swapOffsets},
		"unordered moved":      {cfg: unordered, outcome: acked, log: []int{1, 0}, want: "moved"},
		"committed":            {cfg: transactional, outcome: acked, log: []int{0, 1}},
		"aborted":              {cfg: transactional, outcome: aborted},
		"aborted but visible":  {cfg: transactional, outcome: aborted, log: []int{0, 1}, want: "aborted"},
		"partial commit":       {cfg: transactional, outcome: acked, log: []int{0}, want: "partial"},
		"partial after errors": {cfg: transactional, outcome: indeterminate, log: []int{1}, want: "partial"},
	} {
		t.Run(name, func(t *testing.T) {
			tc.cfg.Bytes = 100
			c := newChecker(tc.cfg, [][]sentRecord{{{outcome: tc.outcome}, {outcome: tc.outcome, offset: 1}}})
			for offset, sequence := range tc.log {
				r := &kgo.Record{Offset: int64(offset), Value: c.payloads.encode(0, sequence)}
				if tc.damage != nil {
					tc.damage(r)
				}
				c.observe(r)
			}
			n, err := c.finish()
			if err = errors.Join(err, n.verify(tc.cfg)); tc.want == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, tc.want)
			}
		})
	}
}
