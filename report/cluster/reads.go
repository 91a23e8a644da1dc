package cluster

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

const (
	// maxCommitAge is the age from which a group's commits count as old. It is twice the longest common interval, which is the
	// minute of Kafka Connect.
	maxCommitAge = 2 * time.Minute
	// maxNameLength is the number of characters to which a name from a client is truncated, as in the agent's Key.java.
	maxNameLength = 128

	// maxSampleBytes limits what one sample retains of the groups. It suffices for about a million assigned partitions.
	maxSampleBytes = 32 << 20
	// readBytes is the memory of a [Read], and namedBytes that of a group or a [Member] without its names.
	readBytes  = 24
	namedBytes = 100
)

// Member is a member of a group. Its names are untrusted, and have at most maxNameLength characters.
type Member struct {
	Group    string
	ClientID string
	// Address is the IP address from which the member has connected to its coordinator.
	Address string
	// Rack is the member's client.rack. It is empty if the member has none, or if its library does not send it.
	Rack string
	// IsInShareGroup is set for the members of a share group, which always fetch from the leader.
	IsInShareGroup bool
}

// Read is what one member has consumed from one partition between two samples.
type Read struct {
	Member *Member
	// Bytes is the size of the record batches.
	Bytes float64
}

// group is the state of a group at the time of one sample.
type group struct {
	id      string
	isShare bool
	// logs has the partitions that exist. Kafka does not check the assignment that the members of a classic group write.
	logs map[PartitionID]Log
	// members has the members to which each partition is assigned. Only a share group has several for one partition.
	members   map[PartitionID][]*Member
	committed map[PartitionID]int64
	// hidesRacks is set if a member's subscription is too old to have a rack.
	hidesRacks bool
	// err is set if the members or the offsets could not be read.
	err error
}

func (g *group) newMember(clientID, host string, rack *string) *Member {
	address := strings.TrimPrefix(host, "/") // Java prints an address with a slash.
	member := &Member{Group: truncate(g.id), ClientID: truncate(clientID), Address: address, IsInShareGroup: g.isShare}
	if rack != nil {
		member.Rack = truncate(*rack)
	}
	return member
}

// truncate returns a copy of the start of a name, which does not keep the rest of the name in memory.
func truncate(name string) string { return fmt.Sprintf("%.*s", maxNameLength, name) }

func (g *group) assign(member *Member, topic string, partitions []int32) {
	if g.members == nil {
		g.members = map[PartitionID][]*Member{}
	}
	for _, number := range partitions {
		id := PartitionID{Topic: topic, Number: number}
		_, exists := g.logs[id]
		if exists && (g.isShare || g.members[id] == nil) {
			g.members[id] = append(g.members[id], member)
		}
	}
}

// readCounter derives what the groups have consumed between two samples. It is safe for concurrent use.
//
// A member reads its partitions as fast as they grow, provided that its group has ever committed an offset on the topic. That
// commit proves that the group may read there. No other reads are confirmed, because an offset is not a reader's position:
// MirrorMaker 2 copies offsets to a cluster on which nobody reads.
type readCounter struct {
	// logs must include the latest sample.
	logs map[PartitionID]*logGrowth

	mu sync.Mutex
	// partitions gets the reads. It has the growth of the logs already.
	partitions map[PartitionID]PartitionActivity
	// unconfirmed is the value of [Activity.Unconfirmed].
	unconfirmed   map[string]float64
	coverage      groupCoverage
	retainedBytes int
}

func newReadCounter(logs map[PartitionID]*logGrowth, partitions map[PartitionID]PartitionActivity) *readCounter {
	coverage := groupCoverage{failedBrokers: map[int32]error{}}
	return &readCounter{logs: logs, partitions: partitions, unconfirmed: map[string]float64{}, coverage: coverage}
}

// add counts a group. It does nothing once [readCounter.checkLimit] fails.
func (c *readCounter) add(g *group) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.retainedBytes > maxSampleBytes {
		return
	}
	name := truncate(g.id)
	c.retainedBytes += namedBytes + len(name)
	switch {
	case errors.Is(g.err, kerr.GroupIDNotFound): // It has been deleted since it was listed.
	case errors.Is(g.err, kerr.GroupAuthorizationFailed):
		c.coverage.denied = append(c.coverage.denied, name)
	case g.err != nil:
		c.coverage.failed = append(c.coverage.failed, name)
	default:
		c.coverage.readable++
		c.addReads(g, name)
	}
}

func (c *readCounter) addReads(g *group, name string) {
	hasCommitted := map[string]bool{}
	for id := range g.committed {
		hasCommitted[id.Topic] = true
		if len(g.members) == 0 {
			c.unconfirmed[name] += c.partitions[id].Bytes
		}
	}

	readers := map[*Member]bool{}
	for id, members := range g.members {
		partition := c.partitions[id]
		switch {
		case partition.Bytes == 0:
		case !hasCommitted[id.Topic]:
			c.unconfirmed[name] += partition.Bytes
		default:
			for _, member := range members {
				partition.Reads = append(partition.Reads, Read{Member: member, Bytes: partition.Bytes / float64(len(members))})
				readers[member] = true
			}
			c.partitions[id] = partition
			c.retainedBytes += len(members) * readBytes
		}
	}
	for member := range readers {
		c.retainedBytes += namedBytes + len(member.Group) + len(member.ClientID) + len(member.Rack)
	}

	if len(readers) > 0 && g.hidesRacks {
		c.coverage.withHiddenRacks = append(c.coverage.withHiddenRacks, name)
	}
	if len(readers) > 0 && c.hasOldCommits(g) {
		c.coverage.withOldCommits = append(c.coverage.withOldCommits, name)
	}
}

// hasOldCommits reports whether a group lags by more records than its partitions receive in maxCommitAge. Kafka does not return
// the time of a commit.
func (c *readCounter) hasOldCommits(g *group) bool {
	var lag, recordsPerSecond float64
	for id, offset := range g.committed {
		if g.members[id] != nil {
			lag += float64(c.logs[id].last.End - offset)
			recordsPerSecond += c.logs[id].recordsPerSecond()
		}
	}
	return lag > recordsPerSecond*maxCommitAge.Seconds()
}

// checkLimit returns an error if groups may have been left out to limit the memory.
func (c *readCounter) checkLimit() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.retainedBytes > maxSampleBytes {
		return errors.New("the cluster has too many groups, members and assigned partitions")
	}
	return nil
}

func (c *readCounter) addFailedBroker(id int32, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.coverage.failedBrokers[id] = err
}
