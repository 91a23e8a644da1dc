package recovery

import (
	"fmt"
	"math"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/internal/sim"
)

// replayShard returns a command that replays one shard of all topics, or all of them for the zero Shard. Its period omits the
// backup's old minutes.
func replayShard(shard Shard) recoveryCase {
	return recoveryCase{hasArchive: true, command: func(t *testing.T, backup *busyBackup, configure func(*Job)) {
		s := newBusyScene(t, configure)
		s.AllTopics, s.Topic, s.Shard, s.Since = true, "", shard, replayStart
		report, err := s.job.Replay(t.Context(), s.ReplayOptions)
		require.NoError(t, err)
		require.True(t, report.OK, "%+v", report)
		require.EqualValues(t, (backup.minutes-backup.oldMinutes)*int(backup.offsetsOf(largeTopic)), report.Replays[0].Partitions[0].Records)
	}}
}

func busyMinuteOf(t *testing.T, partitions, bytesPerSecond int) (minute *busyMinute) {
	synctest.Test(t, func(t *testing.T) { minute = newBusyMinute(t, partitions, bytesPerSecond) })
	return minute
}

func allTopicsOf(minute *busyMinute, brokers int32, minutes, oldMinutes int) *busyBackup {
	return &busyBackup{busyMinute: minute, brokers: brokers, hosts: brokers, hasAllTopics: true, oldMinutes: oldMinutes, minutes: minutes, isArchived: true}
}

// TestShardsReadEachRecordOnce compares the bytes of records that nine shards read with those of one replay. No leader has changed.
func TestShardsReadEachRecordOnce(t *testing.T) {
	brokers := sim.Size(3, 9)
	minute := busyMinuteOf(t, sim.Size(10, 100), sim.Size(100_000, 1_000_000))
	bytesOf := func(shard Shard) float64 {
		backup := allTopicsOf(minute, int32(brokers), 1, 0)
		replayShard(shard).run(t, backup)
		return float64(backup.recordBytes.Load())
	}
	var sharded float64
	for index := range brokers {
		sharded += bytesOf(Shard{index, brokers})
	}
	ratio := sharded / bytesOf(Shard{})
	t.Attr("shard_read_ratio", fmt.Sprint(ratio))
	require.InDelta(t, 1, ratio, 0.1)
}

// TestShardOfBusyBrokers measures one of 90 shards in virtual time, like TestBusyBrokers. Each minute of the backup costs the shard the
// indexes of all brokers, and the records of one if they are within the period. It extends both costs from two samples to a week.
func TestShardOfBusyBrokers(t *testing.T) {
	const week, recent = 7 * minutesPerDay, 6 * 60
	brokers := sim.Size(3, 90)
	minute := busyMinuteOf(t, sim.Size(10, 100), sim.Size(100_000, busyBytesPerSecond))
	// perMinute returns the longer sample, and its growth in each minute.
	perMinute := func(brokers, shortMinutes, longMinutes, oldMinutes int) (long, growth sample) {
		c := replayShard(Shard{0, brokers})
		short := c.run(t, allTopicsOf(minute, int32(brokers), shortMinutes, min(oldMinutes, shortMinutes)))
		long = c.run(t, allTopicsOf(minute, int32(brokers), longMinutes, oldMinutes))
		minutes := float64(longMinutes - shortMinutes)
		t.Logf("the samples are %+v and %+v", short, long)
		return long, sample{
			seconds: (long.seconds - short.seconds) / minutes, indexMiB: (long.indexMiB - short.indexMiB) / minutes,
			requests: int64(math.Ceil(float64(long.requests-short.requests) / minutes)),
		}
	}
	indexed, index := perMinute(brokers, sim.Size(2, 40), sim.Size(4, 160), sim.Size(4, 160))
	old := sim.Size(1, 40) // They make the backup so large that its first pass reads ahead as far as in a week.
	written, records := perMinute(1, old+1, old+3, old)
	require.Less(t, index.requests, int64(2*brokers+2*len(minute.archived.objects)+2), "it reads only its own broker's objects")

	// The short sample hides some of its requests within its fixed time.
	index.seconds = max(index.seconds, float64(index.requests)/quorum.RegionalReadsPerSecond)
	for name, minutes := range map[string]float64{"kip_week_replay": week, "kip_recent_replay": recent} {
		indexSeconds := indexed.seconds + week*index.seconds
		t.Attr(name, fmt.Sprint(indexSeconds+minutes*records.seconds))
		t.Attr(name+".floor", fmt.Sprint(minutes*60*busyBytesPerSecond*(1/networkBytesPerSecond+1/producedBytesPerSecond)))
		slowIndexSeconds := max(indexSeconds, secondsOnGCS(float64(brokers)*week*float64(index.requests)))
		t.Attr(name+"/gcs", fmt.Sprint(slowIndexSeconds+minutes*records.seconds))
	}
	t.Attr("kip_shard_heap_mib", fmt.Sprint(indexed.indexMiB+week*index.indexMiB+written.peakMiB))
}

// secondsOnGCS returns the time for a number of requests to a bucket whose limit doubles every 20 minutes, from 5,000 a second
// (https://cloud.google.com/storage/docs/request-rate). The limit of S3 applies to each prefix, and each broker has its own.
func secondsOnGCS(requests float64) (seconds float64) {
	const stepSeconds = 20 * 60
	perSecond := float64(archiveRequestsPerSecond)
	for ; requests > perSecond*stepSeconds; perSecond *= 2 {
		requests -= perSecond * stepSeconds
		seconds += stepSeconds
	}
	return seconds + requests/perSecond
}
