package doctor

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/oklog/ulid/v2"

	"github.com/walbridge/walbridge/backends"
)

// errViolation distinguishes a wrong response from a failed request.
var errViolation = errors.New("unsupported storage semantics")

const (
	// checkAppends is the maximum number of Appends to a test object.
	checkAppends = 3
	// checkBytes is the size of each of those Appends.
	checkBytes = 16 << 10
)

// step is one named part of a bucket's check.
type step struct {
	name string
	run  func(context.Context) error
}

// probe accesses one bucket through two clients, like a leader and a follower, so that no client cache hides a fault.
type probe struct {
	writer, reader backends.Bucket
	// dir is the directory of the test objects.
	dir     string
	content []byte
	// names are the objects that may exist.
	names []string
}

func newProbe(writer, reader backends.Bucket, dir string) *probe {
	content := make([]byte, checkAppends*checkBytes)
	_, _ = rand.Read(content) // It never fails.
	return &probe{writer: writer, reader: reader, dir: dir, content: content}
}

// roundTrip returns the steps that write, read, list and delete one small object. They must run in order.
func (p *probe) roundTrip(name string) []step {
	content := []byte("walbridge doctor")
	var w backends.Writer
	return []step{
		{"create", func(ctx context.Context) (err error) {
			w, err = p.writer.Create(ctx, name)
			return err
		}},
		{"append", func(ctx context.Context) error {
			err := w.Append(ctx, content, backends.Checksum(content))
			return errors.Join(err, w.Close(ctx))
		}},
		{"read", func(ctx context.Context) error { return p.expectContent(ctx, name, content, 0) }},
		{"list", func(ctx context.Context) error { return p.expectListed(ctx, name, true) }},
		{"delete", p.deleteAll},
	}
}

// semantics returns the checks for the parts of the [backends.Bucket] contract that depend on the store. They must run
// in order. s3.Diagnose checks checksums.
func (p *probe) semantics() []step {
	name := p.newName()
	return []step{
		{"read after write", func(ctx context.Context) error { return p.checkReadAfterWrite(ctx, name) }},
		{"ranged reads", func(ctx context.Context) error {
			err := p.expectContent(ctx, name, p.content[1000:2000], 1000)
			return errors.Join(err, p.expectReadError(ctx, name, checkAppends*checkBytes+1, backends.ErrRange))
		}},
		{"exclusive create", p.checkExclusiveCreate},
		{"list after write", func(ctx context.Context) error { return p.expectListed(ctx, name, true) }},
		{"delete", func(ctx context.Context) error {
			if err := p.deleteAll(ctx); err != nil {
				return err
			}
			// An empty read bypasses the read handles of GCS, which outlive their objects.
			return errors.Join(p.expectReadError(ctx, name, 0, backends.ErrNotFound), p.expectListed(ctx, name, false))
		}},
	}
}

// newName returns the name for a new test object, and remembers it for deleteAll.
func (p *probe) newName() string {
	name := p.dir + "/" + ulid.MustNew(ulid.Now(), rand.Reader).String()
	p.names = append(p.names, name)
	return name
}

// deleteAll deletes the test objects. After a failure, another call deletes those that remain.
func (p *probe) deleteAll(ctx context.Context) error {
	deleted, err := p.writer.Delete(ctx, p.names)
	p.names = slices.DeleteFunc(slices.Clone(p.names), func(name string) bool { return slices.Contains(deleted, name) })
	if err == nil && len(p.names) > 0 {
		return errors.New("deletion not confirmed")
	}
	return err
}

// expectContent reads and verifies an acknowledged range.
func (p *probe) expectContent(ctx context.Context, name string, want []byte, off int) error {
	got := make([]byte, len(want))
	err := p.reader.ReadAt(ctx, name, got, int64(off))
	switch {
	case errors.Is(err, backends.ErrNotFound), errors.Is(err, backends.ErrRange):
		err = fmt.Errorf("%w: an acknowledged write is not visible: %w", errViolation, err)
	case err == nil && !bytes.Equal(got, want):
		err = fmt.Errorf("%w: %s has wrong bytes in the range %d+%d", errViolation, name, off, len(want))
	}
	return err
}

// expectReadError checks that a read of n bytes fails with want.
func (p *probe) expectReadError(ctx context.Context, name string, n int, want error) error {
	err := p.reader.ReadAt(ctx, name, make([]byte, n), 0)
	switch {
	case err == nil:
		return fmt.Errorf("%w: a read of %s succeeded instead of failing with %q", errViolation, name, want.Error())
	case !errors.Is(err, want):
		return err
	}
	return nil
}

// expectListed checks whether a listing contains the object.
func (p *probe) expectListed(ctx context.Context, name string, want bool) error {
	listed := false
	for o, err := range p.reader.List(ctx, p.dir) {
		if err != nil {
			return err
		}
		listed = listed || o.Name == name
	}
	if listed != want {
		return fmt.Errorf("%w: the listing is stale for %s", errViolation, name)
	}
	return nil
}

// checkReadAfterWrite reads before the write, to detect negative caching, and then while the writer is open.
func (p *probe) checkReadAfterWrite(ctx context.Context, name string) error {
	if err := p.expectReadError(ctx, name, 1, backends.ErrNotFound); err != nil {
		return err
	}
	w, err := p.writer.Create(ctx, name)
	if err != nil {
		return err
	}
	err = p.appendAndRead(ctx, w, name)
	return errors.Join(err, w.Close(ctx))
}

// appendAndRead appends to the object as often as the store allows, up to checkAppends times, and reads each Append back.
func (p *probe) appendAndRead(ctx context.Context, w backends.Writer, name string) error {
	appends := min(p.writer.Caps().Appends, checkAppends)
	for i := range appends {
		offset := i * checkBytes
		chunk := p.content[offset : offset+checkBytes]
		if err := w.Append(ctx, chunk, backends.Checksum(chunk)); err != nil {
			return err
		}
		if err := p.expectContent(ctx, name, chunk, offset); err != nil {
			return err
		}
	}
	return nil
}

// checkExclusiveCreate runs several races, because the writers of one race may not overlap.
func (p *probe) checkExclusiveCreate(ctx context.Context) error {
	const races = 5
	for range races {
		if err := p.raceToCreate(ctx); err != nil {
			return err
		}
	}
	return nil
}

// raceToCreate lets several writers create the same object at once. Exactly one writer must succeed, and the object must
// have that writer's content.
func (p *probe) raceToCreate(ctx context.Context) error {
	const writers = 4
	name := p.newName()
	contentOf := func(writer int) []byte { return p.content[writer : writer+checkBytes] }
	errs := make([]error, writers)
	var race sync.WaitGroup
	for writer := range writers {
		race.Go(func() { errs[writer] = backends.Write(ctx, p.writer, name, contentOf(writer)) })
	}
	race.Wait()

	winner := slices.Index(errs, nil)
	if winner < 0 {
		return errors.Join(errs...)
	}
	if slices.Contains(errs[winner+1:], nil) {
		return fmt.Errorf("%w: several writers created %s", errViolation, name)
	}
	return p.expectContent(ctx, name, contentOf(winner), 0)
}
