// Package catalog reads stored data. [Walk] traverses the directory tree, [Frames] scans one object, [Catalog] indexes
// the stored offsets by partition, and [ReadBatches] reads their record batches. It never writes or deletes.
package catalog

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// TopicID is Kafka's topic UUID. A recreated topic has a new one.
type TopicID [16]byte

// String returns the ID as Kafka's tools print it.
func (id TopicID) String() string { return base64.RawURLEncoding.EncodeToString(id[:]) }

// Partition identifies a partition. TopicID distinguishes topics that reused a name.
type Partition struct {
	Topic   string
	ID      int32
	TopicID TopicID
}

// String returns the name of the partition's directory.
func (p Partition) String() string { return fmt.Sprintf("%s-%d", p.Topic, p.ID) }

// Compare orders partitions by topic name, partition number and topic ID.
func (p Partition) Compare(o Partition) int {
	return cmp.Or(cmp.Compare(p.Topic, o.Topic), cmp.Compare(p.ID, o.ID), slices.Compare(p.TopicID[:], o.TopicID[:]))
}

// PartitionOf returns the partition of a valid entry.
func PartitionOf(e *framev1.Entry) Partition {
	return Partition{e.GetTopic(), e.GetPartition(), TopicID(e.GetTopicId())}
}

// Problem describes an object that is partly or completely unreadable.
type Problem struct {
	Object string `json:"object"`
	Error  string `json:"error"`
}

const (
	// maxProblems bounds a report, since a failed disk can corrupt every object.
	maxProblems = 1000
	// Limits on the time windows that are read concurrently, and on the concurrent object reads in each.
	concurrency, objectConcurrency = 8, 16
	// Read-ahead in bytes for frame.IndexOnly and frame.Whole scans.
	indexScanReadAhead, fullScanReadAhead = 64 << 10, 16 << 20
)

// Store is a *quorum.Bucket or an *archive.TieredBucket.
type Store interface {
	backends.Bucket
	// ReadValid is ReadAt with a check: valid returns an error that wraps backends.ErrChecksum if the bytes are
	// corrupt.
	ReadValid(ctx context.Context, name string, length int, off int64, valid func([]byte) error) ([]byte, error)
}

// Catalog is an in-memory index of stored offsets. Its size depends on the number of partitions and time windows, not
// on the number of sections. Do not access its fields while Read or ReadSince runs.
type Catalog struct {
	cluster          string
	store            Store
	unreplicatedOnly bool
	filter           func(*framev1.Entry) bool
	objects          atomic.Int64

	mu         sync.Mutex
	partitions map[Partition]*partitionIndex
	// Pins are the retention pins of all brokers.
	Pins *Pins
	// Corrupt counts objects that cannot be read to the end. Problems describes the first 1,000.
	Corrupt  int
	Problems []Problem
}

// New returns an empty Catalog that indexes the restorable entries accepted by filter. Calls to filter are serialized.
// It must not depend on offsets, because one entry represents all sections of a partition and leader state in a window.
// If unreplicatedOnly is set, only RF=1 data is indexed.
func New(cluster string, store Store, unreplicatedOnly bool, filter func(*framev1.Entry) bool) *Catalog {
	return &Catalog{
		cluster: cluster, store: store, unreplicatedOnly: unreplicatedOnly, filter: filter,
		partitions: map[Partition]*partitionIndex{},
	}
}

// Objects returns the number of objects indexed so far. It may be called concurrently with Read.
func (c *Catalog) Objects() int64 { return c.objects.Load() }

// Read indexes all objects of the cluster. It fails if too few buckets are reachable for a complete listing.
func (c *Catalog) Read(ctx context.Context) error { return c.walk(ctx, Root(c.cluster, nil), "") }

// minOpenTime is a lower bound for maxOpenTime, in case an earlier daemon was configured differently.
const minOpenTime = 5 * time.Minute

// ReadSince is like Read for one broker's objects that may contain frames written since oldest was opened. maxOpenTime
// is how long an object accepts frames. If oldest is nil, all of the broker's objects are read.
func (c *Catalog) ReadSince(
	ctx context.Context, broker int32, oldest *frame.ObjectID, maxOpenTime time.Duration,
) error {
	since := ""
	if oldest != nil {
		first := *oldest
		if err := first.ULID.SetTime(oldest.ULID.Time() - uint64(max(maxOpenTime, minOpenTime).Milliseconds())); err != nil {
			return err
		}
		since = path.Dir(first.Name(c.cluster))
	}
	return c.walk(ctx, Root(c.cluster, &broker), since)
}

// errReplicated stops the scan of an incarnation that contains no RF=1 data.
var errReplicated = errors.New("the incarnation contains only replicated data")

// incarnationKind tracks whether an incarnation contains only replicated data and can be skipped. Its claim (see
// [incarnation.Claim]) is not sufficient, because a failed daemon start may have left a claim with the same number, so
// an object must confirm the kind.
type incarnationKind struct {
	isClaimReplicated bool // the claim's kind is Replicated or Relayed
	isConfirmed       atomic.Bool
}

// check returns errReplicated if the entry confirms the claim.
func (k *incarnationKind) check(e *framev1.Entry) error {
	if k.isClaimReplicated && (e.GetRelayed() || e.GetReplicated()) {
		k.isConfirmed.Store(true)
		return errReplicated
	}
	return nil
}

// walk indexes the time windows below root, skipping those whose path sorts before since.
func (c *Catalog) walk(parent context.Context, root Dir, since string) error {
	group, ctx := errgroup.WithContext(parent)
	group.SetLimit(concurrency)
	var claims map[uint32]int64
	var current *incarnationKind
	err := Walk(ctx, c.store, root, func(dir Dir) (err error) {
		switch dir.Level {
		case BrokerLevel:
			claims, err = incarnation.Claims(ctx, c.store, c.cluster, dir.Broker)
			return err
		case IncarnationLevel:
			if since != "" && dir.Path < path.Dir(since) {
				return fs.SkipDir
			}
			current = &incarnationKind{}
			if length := claims[dir.Incarnation]; c.unreplicatedOnly && length > 0 {
				owner, err := incarnation.Read(ctx, c.store, c.cluster, dir.Broker, dir.Incarnation, length)
				current.isClaimReplicated = err == nil &&
					(owner.Kind == incarnation.Replicated || owner.Kind == incarnation.Relayed)
			}
		case WindowLevel:
			if kind := current; dir.Path >= since {
				group.Go(func() error { return c.readWindow(ctx, kind, dir.Path) })
			}
		}
		return nil
	})
	if err = errors.Join(group.Wait(), err); err != nil {
		return err
	}
	// Pins are stored before GC acts on them, so reading them last accounts for all deleted data.
	c.Pins, err = ReadPins(parent, c.store, c.cluster)
	return err
}

func (c *Catalog) readWindow(ctx context.Context, kind *incarnationKind, dir string) error {
	if kind.isConfirmed.Load() {
		return nil
	}
	w, err := ListWindow(ctx, c.store, dir)
	if err != nil {
		return err
	}
	summary, err := w.summarize(ctx, c.store, kind.check)
	if errors.Is(err, errReplicated) {
		return nil
	}
	if err != nil {
		return err
	}
	c.objects.Add(int64(len(w.Objects)))
	c.mu.Lock()
	defer c.mu.Unlock()
	c.Corrupt += len(summary.Problems)
	c.Problems = append(c.Problems, summary.Problems[:min(len(summary.Problems), maxProblems-len(c.Problems))]...)
	for _, g := range summary.Groups {
		e := g.GetLastEntry()
		if !e.GetRestorable() || c.unreplicatedOnly && e.GetReplicated() || !c.filter(e) {
			continue
		}
		p := PartitionOf(e)
		if c.partitions[p] == nil {
			c.partitions[p] = &partitionIndex{groups: map[groupKey]*offsetGroup{}}
		}
		c.partitions[p].add(dir, g)
	}
	return nil
}
