package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// newTestCounter returns a counter and the logs of a sample. The partitions t-0, t-1 and u-0 have each grown by 1,000 records and
// 1,000 bytes in 10 s, up to the offset 100,000. A lag of 12,000 records is two minutes.
func newTestCounter() (*readCounter, map[PartitionID]Log) {
	logsAt := func(end int64) map[PartitionID]Log {
		log := Log{End: end, Size: end}
		return map[PartitionID]Log{{"t", 0}: log, {"t", 1}: log, {"u", 0}: log}
	}
	var meter LogMeter
	meter.Add(time.Unix(0, 0), logsAt(99_000))
	partitions := meter.Add(time.Unix(10, 0), logsAt(100_000))
	return newReadCounter(meter.logs, partitions), logsAt(100_000)
}

func TestReads(t *testing.T) {
	type offsets = map[PartitionID]int64
	for name, tc := range map[string]struct {
		// members has the partitions of t that each member has.
		members           [][]int32
		committed         offsets
		isShare           bool
		read, unconfirmed float64
		isOld             bool
	}{
		"keeps up":                    {members: [][]int32{{0}, {1}}, committed: offsets{{"t", 0}: 99_000, {"t", 1}: 99_000}, read: 2000},
		"commits rarely":              {members: [][]int32{{0}}, committed: offsets{{"t", 0}: 80_000}, read: 1000, isOld: true},
		"commit on another partition": {members: [][]int32{{0}}, committed: offsets{{"t", 1}: 5}, read: 1000},
		"commit on another topic":     {members: [][]int32{{0}}, committed: offsets{{"u", 0}: 5}, unconfirmed: 1000},
		"never commits":               {members: [][]int32{{0, 1}}, unconfirmed: 2000},
		"no members":                  {committed: offsets{{"t", 0}: 100_000, {"deleted", 0}: 5}, unconfirmed: 1000},
		"invented partitions":         {members: [][]int32{{-1, 0, 2}}, committed: offsets{{"t", 0}: 99_000, {"t", 2}: 0}, read: 1000},
		"assigned repeatedly":         {members: [][]int32{{0, 0}, {0}}, committed: offsets{{"t", 0}: 99_000}, read: 1000},
		"a share group":               {members: [][]int32{{0}, {0}}, committed: offsets{{"t", 0}: 99_000}, isShare: true, read: 1000},
	} {
		counter, logs := newTestCounter()
		g := &group{id: "g", logs: logs, committed: tc.committed, isShare: tc.isShare}
		for _, partitions := range tc.members {
			g.assign(g.newMember("c", "/10.0.0.1", nil), "t", partitions)
		}
		counter.add(g)
		var bytes float64
		for _, partition := range counter.partitions {
			for _, read := range partition.Reads {
				bytes += read.Bytes
			}
		}
		assert.Equal(t, tc.read, bytes, name)
		assert.Equal(t, tc.unconfirmed, counter.unconfirmed["g"], name)
		assert.Equal(t, tc.isOld, len(counter.coverage.withOldCommits) == 1, name)
	}
}

func TestRetainedGroupsAreLimited(t *testing.T) {
	counter, logs := newTestCounter()
	long := strings.Repeat("é", 200)
	const groups = 40_000
	for i := range groups {
		g := &group{id: fmt.Sprint(i, long), logs: logs, committed: map[PartitionID]int64{{"t", 0}: 100_000}}
		g.assign(g.newMember(long, "", &long), "t", []int32{0})
		counter.add(g)
	}
	reads := counter.partitions[PartitionID{"t", 0}].Reads
	assert.Less(t, len(reads), groups)
	assert.Error(t, counter.checkLimit())
	assert.Equal(t, &Member{Group: "0" + long[:2*127], ClientID: long[:2*128], Rack: long[:2*128]}, reads[0].Member)
}

func TestCatchUps(t *testing.T) {
	for name, tc := range map[string]struct {
		before, after []Copy
		want          []CatchUp
	}{
		"in sync":       {[]Copy{{2, true, 100}}, []Copy{{2, true, 9000}}, nil},
		"restarted":     {[]Copy{{2, false, 100}}, []Copy{{2, true, 9100}}, []CatchUp{{1, 2, 8000}}},
		"keeps its lag": {[]Copy{{2, false, 100}}, []Copy{{2, false, 1100}}, nil},
		"reassigned":    {[]Copy{{2, true, 100}}, []Copy{{3, true, 9000}}, []CatchUp{{1, 3, 8000}}},
		"was down":      {[]Copy{{2, false, unknownSize}}, []Copy{{2, true, 9000}}, nil},
	} {
		assert.Equal(t, tc.want, findCatchUps(Log{Leader: 1, Copies: tc.before}, Log{Leader: 1, Size: 9000, Copies: tc.after}, 1000), name)
	}
	reassigning := partitionMetadata{leader: 1, replicas: []int32{1, 3, 2}, adding: []int32{3}}
	assert.Equal(t, []int32{1, 2}, reassigning.steadyReplicas())
}
