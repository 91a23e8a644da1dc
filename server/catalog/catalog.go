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

// TopicID is Kafka's id of a topic. One that is created again has another.
type TopicID [16]byte

// String returns the id as Kafka's tools print it.
func (id TopicID) String() string { return base64.RawURLEncoding.EncodeToString(id[:]) }

// Partition identifies a partition, and not that of another topic which had the name before.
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

// Problem is an object of which something cannot be used.
type Problem struct {
	Object string `json:"object"`
	Error  string `json:"error"`
}

const (
	// maxProblems bounds a report: a zone whose disk is broken has as many as it has objects.
	maxProblems = 1000
	// parallel is how many minutes are listed, and how many objects of each are read, at once.
	parallel = 8
	// ahead is how much of an object is read at once: all headers and indexes of a small one. If its records are wanted, too, it is
	// wholeAhead.
	ahead, wholeAhead = 64 << 10, 16 << 20
)

// Store is where the data is: a *quorum.Bucket of the zones, or an archive.Both.
type Store interface {
	backends.Bucket
	// ReadValid is ReadAt with a check: valid returns an error that wraps backends.ErrChecksum if the bytes are corrupt.
	ReadValid(ctx context.Context, name string, length int, off int64, valid func([]byte) error) ([]byte, error)
}

// Catalog is what the zones hold of partitions.
type Catalog struct {
	cluster string
	zones   Store
	single  bool
	want    func(*framev1.Entry) bool
	objects atomic.Int64

	mu sync.Mutex
	// Sections takes about 100 bytes for each.
	Sections map[Partition][]storedlog.Section
	// Corrupt counts objects that cannot be read to their end, and Problems has the first of them.
	Corrupt  int
	Problems []Problem
}

// New returns an empty Catalog of the sections that are wanted. With single, data that has other replicas is left out.
func New(cluster string, zones Store, single bool, want func(*framev1.Entry) bool) *Catalog {
	return &Catalog{cluster: cluster, zones: zones, single: single, want: want, Sections: map[Partition][]storedlog.Section{}}
}

// Objects is how many have been read. It may be called while Read runs.
func (c *Catalog) Objects() int64 { return c.objects.Load() }

// Read reads the indexes of all objects of the cluster. It fails if too few zones answer to know them all.
func (c *Catalog) Read(ctx context.Context) error { return c.walk(ctx, Root(c.cluster, nil), "") }

// start is a start of a daemon. Under its number there may be nothing but data with other replicas.
type start struct {
	claimed bool        // as its claim says
	seen    atomic.Bool // as an object says, too: a start that failed may have left a claim of the same number
}

func (s *start) replicated() bool { return s.claimed && s.seen.Load() }

// walk reads the windows below root whose directory does not sort before since.
func (c *Catalog) walk(ctx context.Context, root Dir, since string) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallel)
	var claims map[uint32]int64
	var current *start
	err := Walk(ctx, c.zones, root, func(dir Dir) (err error) {
		switch dir.Level {
		case BrokerLevel:
			claims, err = incarnation.Claims(ctx, c.zones, c.cluster, dir.Broker)
			return err
		case IncarnationLevel:
			if since != "" && dir.Path < path.Dir(since) {
				return fs.SkipDir
			}
			current = &start{}
			if length := claims[dir.Incarnation]; c.single && length > 0 {
				owner, err := incarnation.Read(ctx, c.zones, c.cluster, dir.Broker, dir.Incarnation, length)
				current.claimed = err == nil && owner.Kind == incarnation.Replicated
			}
		case WindowLevel:
			if s := current; dir.Path >= since {
				group.Go(func() error { return c.minute(ctx, s, dir.Path) })
			}
		}
		return nil
	})
	return errors.Join(group.Wait(), err)
}

// minute reads the objects of a minute. If one is deleted meanwhile, what was needed of it is in the archive by then, so the
// minute is listed again.
func (c *Catalog) minute(ctx context.Context, s *start, dir string) error {
	read := map[string]bool{}
	for !s.replicated() {
		if deleted, err := c.list(ctx, s, dir, read); err != nil || !deleted {
			return err
		}
	}
	return nil
}

// list reads the objects of a minute that were not read before, and reports whether one was deleted meanwhile.
func (c *Catalog) list(ctx context.Context, s *start, dir string, read map[string]bool) (bool, error) {
	var deleted atomic.Bool
	group, reading := errgroup.WithContext(ctx)
	group.SetLimit(parallel)
	for object, err := range c.zones.List(ctx, dir) {
		if err != nil {
			return false, errors.Join(group.Wait(), err)
		}
		cluster, id, err := frame.ParseName(object.Name)
		if err != nil || cluster != c.cluster || read[object.Name] {
			continue // Nothing of ours, or nothing new.
		}
		read[object.Name] = true
		group.Go(func() error {
			if s.replicated() {
				return nil
			}
			err := c.object(reading, s, id, object)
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

// object adds an object's sections. One that is corrupt is a problem, but does not end the run.
func (c *Catalog) object(ctx context.Context, s *start, id frame.ObjectID, listed backends.Object) error {
	c.objects.Add(1)
	for f, err := range Frames(ctx, c.zones, listed, frame.IndexOnly) {
		switch {
		case errors.Is(err, backends.ErrChecksum), errors.Is(err, frame.ErrVersion):
			c.problem(listed.Name, err)
			return nil
		case err != nil:
			return err
		}
		x := f.Index
		if x.GetClusterId() != c.cluster || x.GetBrokerId() != id.Broker || x.GetIncarnation() != id.Incarnation {
			c.problem(listed.Name, fmt.Errorf("frame at %d belongs to broker %d, incarnation %d, cluster %s", f.Position,
				x.GetBrokerId(), x.GetIncarnation(), x.GetClusterId()))
			return nil
		}
		if e := x.GetEntries()[0]; e.GetRelayed() || e.GetReplicated() {
			if s.seen.Store(true); s.replicated() {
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
		if !e.GetRestorable() || c.single && e.GetReplicated() || !c.want(e) {
			continue
		}
		p := PartitionOf(e)
		sections := storedlog.Append(c.Sections[p], e, object.Name, f.Position)
		sections[len(sections)-1].Durable = f.Position+f.Size() <= object.Held
		c.Sections[p] = sections
	}
}

func (c *Catalog) problem(object string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.Corrupt++
	if len(c.Problems) < maxProblems {
		c.Problems = append(c.Problems, Problem{object, err.Error()})
	}
}
