// Package catalog reads stored data. [Walk] traverses the directory tree, [Frames] scans one object, [Catalog] indexes
// sections by partition, and [SectionReader] reads their record batches. It never writes or deletes.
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

	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/catalog/storedlog"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/incarnation"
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
	// concurrency limits the time windows that are read concurrently, and the concurrent object reads in each.
	concurrency = 8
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

// Catalog is an in-memory index of stored sections. Do not access its fields while Read or ReadSince runs.
type Catalog struct {
	cluster          string
	store            Store
	unreplicatedOnly bool
	filter           func(*framev1.Entry) bool
	objects          atomic.Int64

	mu sync.Mutex
	// Sections uses about 100 bytes of memory per section.
	Sections map[Partition][]storedlog.Section
	// Corrupt counts objects that cannot be read to the end. Problems describes the first 1,000.
	Corrupt  int
	Problems []Problem
}

// New returns an empty Catalog that indexes the restorable entries accepted by filter. Calls to filter are serialized.
// If unreplicatedOnly is set, only RF=1 data is indexed.
func New(cluster string, store Store, unreplicatedOnly bool, filter func(*framev1.Entry) bool) *Catalog {
	return &Catalog{
		cluster: cluster, store: store, unreplicatedOnly: unreplicatedOnly, filter: filter,
		Sections: map[Partition][]storedlog.Section{},
	}
}

// Objects returns the number of objects read so far. It may be called concurrently with Read.
func (c *Catalog) Objects() int64 { return c.objects.Load() }

// Read indexes all objects of the cluster. It fails if too few buckets are reachable for a complete listing.
func (c *Catalog) Read(ctx context.Context) error { return c.walk(ctx, Root(c.cluster, nil), "") }

// incarnationKind tracks whether an incarnation contains only replicated data and can be skipped. Its claim (see
// [incarnation.Claim]) is not sufficient, because a failed daemon start may have left a claim with the same number, so
// an object must confirm the kind.
type incarnationKind struct {
	isClaimReplicated bool        // the claim's kind is Replicated or Relayed
	hasReplicatedData atomic.Bool // an object contains replicated data
}

func (k *incarnationKind) isReplicated() bool {
	return k.isClaimReplicated && k.hasReplicatedData.Load()
}

// walk indexes the time windows below root, skipping those whose path sorts before since.
func (c *Catalog) walk(ctx context.Context, root Dir, since string) error {
	group, ctx := errgroup.WithContext(ctx)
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
			if s := current; dir.Path >= since {
				group.Go(func() error { return c.readWindow(ctx, s, dir.Path) })
			}
		}
		return nil
	})
	return errors.Join(group.Wait(), err)
}

// readWindow indexes a time window. If an object is deleted concurrently, it lists the window again, because GC
// archives data under a retention pin before it deletes the object.
func (c *Catalog) readWindow(ctx context.Context, s *incarnationKind, dir string) error {
	visited := map[string]bool{}
	for !s.isReplicated() {
		if deleted, err := c.readNewObjects(ctx, s, dir, visited); err != nil || !deleted {
			return err
		}
	}
	return nil
}

// readNewObjects indexes the window's unvisited objects and reports whether any was deleted after it was listed.
func (c *Catalog) readNewObjects(
	ctx context.Context, s *incarnationKind, dir string, visited map[string]bool,
) (bool, error) {
	var deleted atomic.Bool
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(concurrency)
	for object, err := range c.store.List(ctx, dir) {
		if err != nil {
			return false, errors.Join(group.Wait(), err)
		}
		cluster, id, err := frame.ParseName(object.Name)
		if err != nil || cluster != c.cluster || visited[object.Name] {
			continue
		}
		visited[object.Name] = true
		group.Go(func() error {
			if s.isReplicated() {
				return nil
			}
			err := c.readObject(groupCtx, s, id, object)
			if errors.Is(err, backends.ErrNotFound) {
				deleted.Store(true)
				return nil
			}
			return err
		})
	}
	err := group.Wait()
	return deleted.Load(), err
}

// readObject indexes an object. Corruption is recorded in Problems and is not an error.
func (c *Catalog) readObject(ctx context.Context, s *incarnationKind, id frame.ObjectID, listed backends.Object) error {
	c.objects.Add(1)
	for f, err := range Frames(ctx, c.store, listed, frame.IndexOnly) {
		switch {
		case errors.Is(err, backends.ErrChecksum), errors.Is(err, frame.ErrVersion):
			c.addProblem(listed.Name, err)
			return nil
		case err != nil:
			return err
		}
		x := f.Index
		if x.GetClusterId() != c.cluster || x.GetBrokerId() != id.Broker || x.GetIncarnation() != id.Incarnation {
			c.addProblem(listed.Name, fmt.Errorf("frame at %d belongs to broker %d, incarnation %d, cluster %s",
				f.Position, x.GetBrokerId(), x.GetIncarnation(), x.GetClusterId()))
			return nil
		}
		if e := x.GetEntries()[0]; e.GetRelayed() || e.GetReplicated() {
			if s.hasReplicatedData.Store(true); s.isReplicated() {
				return nil
			}
		}
		c.add(listed, f)
	}
	return nil
}

func (c *Catalog) add(object backends.Object, f frame.Scanned) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range f.Index.GetEntries() {
		if !e.GetRestorable() || c.unreplicatedOnly && e.GetReplicated() || !c.filter(e) {
			continue
		}
		p := PartitionOf(e)
		sections := storedlog.Append(c.Sections[p], e, object.Name, f.Position)
		sections[len(sections)-1].Durable = f.Position+f.Size() <= object.DurableSize
		c.Sections[p] = sections
	}
}

func (c *Catalog) addProblem(object string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.Corrupt++
	if len(c.Problems) < maxProblems {
		c.Problems = append(c.Problems, Problem{object, err.Error()})
	}
}
