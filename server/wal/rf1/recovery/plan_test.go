package recovery

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/server/wal/catalog/storedlog"
)

// offsets builds ranges from pairs of a start and an exclusive end.
func offsets(bounds ...int64) (r storedlog.Ranges) {
	for i := 0; i < len(bounds); i += 2 {
		r = r.Add(storedlog.Range{First: bounds[i], Last: bounds[i+1] - 1})
	}
	return r
}

func TestReconcile(t *testing.T) {
	first := []storedlog.Epoch{{Epoch: 1}}
	then := func(epoch int32, start int64) []storedlog.Epoch {
		return []storedlog.Epoch{{Epoch: 1}, {Epoch: epoch, Start: start}}
	}
	all, holed := offsets(0, 100), offsets(0, 40, 60, 100)
	for name, tc := range map[string]struct {
		local  localLog
		stored storedLog
		want   plan
	}{
		"new partition": {},
		"failover from a leader without durable acks": {
			local: localLog{isTakeover: true, isFirstClaim: true}, want: plan{lost: offsets(0, 1), acked: 1, isOpenEnded: true},
		},
		"failover with only the pin of a leader without durable acks": {
			localLog{isTakeover: true, isFirstClaim: true}, storedLog{start: 500},
			plan{from: 500, restart: true, end: 500, lost: offsets(500, 501), acked: 501, isOpenEnded: true},
		},
		"failover after durable acks have ended": {
			localLog{isTakeover: true, mayLackAcks: true}, storedLog{epochs: first, offsets: all, committed: 100},
			plan{end: 100, tail: all, lost: offsets(100, 101), acked: 101, isOpenEnded: true},
		},
		"new log after durable acks have ended": {
			localLog{isReleased: true}, storedLog{epochs: first, offsets: all},
			plan{end: 100, tail: all, lost: offsets(100, 101), acked: 101, isOpenEnded: true},
		},
		"empty partition after durable acks have ended": {local: localLog{isReleased: true}},
		"failover of an empty partition":                {local: localLog{isTakeover: true}},
		"empty disk": {
			stored: storedLog{epochs: first, offsets: all, durable: offsets(0, 90), committed: 50},
			want:   plan{end: 100, tail: all, durable: offsets(0, 90)},
		},
		"short log with a checkpoint": {
			localLog{epochs: first, end: 70, durableEnd: 70}, storedLog{epochs: first, offsets: offsets(60, 100)},
			plan{from: 70, end: 100, tail: offsets(70, 100), durable: offsets(0, 70)},
		},
		"log ahead of the store": {
			localLog{epochs: first, end: 120}, storedLog{epochs: first, offsets: all, durable: all},
			plan{from: 120, end: 120, durable: all},
		},
		"a later leader truncated the log": {
			localLog{epochs: then(2, 80), end: 120, durableEnd: 90}, storedLog{epochs: then(3, 70), offsets: all},
			plan{from: 70, end: 100, tail: offsets(70, 100), durable: offsets(0, 70)},
		},
		"a fenced leader stored more": {
			localLog{epochs: then(3, 80), end: 90}, storedLog{epochs: first, offsets: all, durable: all},
			plan{from: 90, end: 90, durable: offsets(0, 80)},
		},
		"no common epoch": {
			localLog{epochs: first, end: 120}, storedLog{epochs: []storedlog.Epoch{{Epoch: 2}}, offsets: all},
			plan{restart: true, end: 100, tail: all},
		},
		"log below the log start offset": {
			localLog{epochs: first, end: 10}, storedLog{epochs: first, start: 60, offsets: holed, committed: 100},
			plan{from: 60, restart: true, end: 100, tail: offsets(60, 100)},
		},
		"another leader raised the log start offset": {
			localLog{epochs: first, end: 100, durableEnd: 100}, storedLog{epochs: first, start: 60, offsets: holed},
			plan{from: 100, end: 100, durable: offsets(60, 100)},
		},
		"all records expired": {
			stored: storedLog{start: 500, committed: 500}, want: plan{from: 500, restart: true, end: 500},
		},
		"upload in flight": {
			stored: storedLog{epochs: first, offsets: holed, durable: holed, committed: 40},
			want:   plan{end: 40, tail: offsets(0, 40), durable: offsets(0, 40)},
		},
		"committed records are missing": {
			stored: storedLog{epochs: first, offsets: holed, committed: 110},
			want:   plan{end: 100, tail: holed, lost: offsets(40, 60, 100, 110)},
		},
		"truncated segment": {
			localLog{epochs: first, end: 90, gaps: offsets(20, 50)},
			storedLog{epochs: first, offsets: all, committed: 90},
			plan{from: 20, end: 100, tail: offsets(20, 100), acked: 90},
		},
		"the store lacks checkpointed records after a gap": {
			localLog{epochs: first, end: 100, gaps: offsets(20, 30), durableEnd: 80},
			storedLog{epochs: first, offsets: holed, committed: 10},
			plan{
				from: 20, end: 100, tail: offsets(20, 40, 60, 100), lost: offsets(40, 60), durable: offsets(0, 20),
				acked: 80,
			},
		},
		"the store lacks records from before durable acks after a gap": {
			localLog{epochs: first, end: 120, gaps: offsets(20, 30), isFirstClaim: true},
			storedLog{epochs: first, offsets: all, committed: 10},
			plan{from: 20, end: 100, tail: offsets(20, 100), lost: offsets(100, 120), acked: 120},
		},
		"the store has a fenced leader's records after a gap": {
			localLog{epochs: then(3, 80), end: 95, gaps: offsets(20, 30)},
			storedLog{epochs: first, offsets: all, committed: 90},
			plan{from: 20, end: 100, tail: offsets(20, 100), lost: offsets(80, 90), acked: 90},
		},
		"a later leader truncated the records after a gap": {
			localLog{epochs: first, end: 120, gaps: offsets(20, 30), durableEnd: 120},
			storedLog{epochs: then(3, 70), offsets: all},
			plan{from: 20, end: 100, tail: offsets(20, 100), durable: offsets(0, 20), acked: 70},
		},
		"upload in flight after a gap": {
			localLog{epochs: first, end: 120, gaps: offsets(20, 30), durableEnd: 40},
			storedLog{epochs: first, offsets: holed, committed: 10},
			plan{from: 20, end: 40, tail: offsets(20, 40), durable: offsets(0, 20), acked: 40},
		},
		"truncated segment in the uncommitted tail": {
			localLog{epochs: first, end: 150, gaps: offsets(110, 120)},
			storedLog{epochs: first, offsets: all, committed: 90},
			plan{from: 110, end: 110, acked: 90},
		},
		"gap from before durable acks": {
			local: localLog{epochs: first, end: 100, gaps: offsets(40, 60), isFirstClaim: true},
			want:  plan{from: 100, end: 100},
		},
		"gap from an accepted loss": {
			localLog{epochs: first, end: 100, gaps: offsets(40, 60)},
			storedLog{epochs: first, offsets: holed, committed: 90},
			plan{from: 100, end: 100},
		},
	} {
		t.Run(name, func(t *testing.T) { require.Equal(t, tc.want, reconcile(tc.local, tc.stored)) })
	}
}
