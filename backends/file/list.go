package file

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"iter"
	"os"
	"path"

	"github.com/walbridge/walbridge/backends"
)

// page is the number of directory entries read at once.
const page = 256

// List implements backends.Bucket. It returns current sizes.
func (b *Bucket) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	return func(yield func(backends.Object, error) bool) {
		if err := backends.CheckDir(dir); err != nil {
			yield(backends.Object{}, b.wrapError("list", dir, err))
			return
		}
		root, err := detach(ctx, b.otherSlots, b.rootDir.current, func(*os.Root) {})
		if err != nil {
			yield(backends.Object{}, b.wrapError("list", dir, err))
			return
		}
		w := &walk{root: root, pending: []string{cmp.Or(dir, ".")}}
		for {
			objects, err := detach(ctx, b.otherSlots, w.next, func([]backends.Object) { w.close() })
			if errors.Is(err, io.EOF) {
				return
			}
			if err != nil {
				yield(backends.Object{}, b.wrapError("list", dir, err))
				return
			}
			for _, o := range objects {
				if !yield(o, nil) {
					w.close()
					return
				}
			}
		}
	}
}

// Dirs implements backends.Bucket.
func (b *Bucket) Dirs(ctx context.Context, dir string) ([]string, error) {
	err := backends.CheckDir(dir)
	var dirs []string
	if err == nil {
		dirs, err = detach(ctx, b.otherSlots, func() ([]string, error) { return b.dirs(dir) }, func([]string) {})
	}
	if err != nil {
		return nil, b.wrapError("list directories of", dir, err)
	}
	return dirs, nil
}

func (b *Bucket) dirs(dir string) ([]string, error) {
	root, err := b.rootDir.current()
	if err != nil {
		return nil, err
	}
	entries, err := fs.ReadDir(root.FS(), cmp.Or(dir, "."))
	if err != nil && !isNotExist(err) {
		return nil, err
	}
	var dirs []string
	for _, e := range entries {
		if name := path.Join(dir, e.Name()); e.IsDir() && backends.CheckName(name) == nil {
			dirs = append(dirs, name)
		}
	}
	return dirs, nil
}

// walk is a listing in progress. Between two calls of next it holds at most one open directory, and none after an
// error.
type walk struct {
	root    *os.Root
	pending []string // directories still to be read

	name string
	dir  *os.Root // nil between two directories
	file *os.File // dir's entries
}

// next returns the objects of one page, or io.EOF.
func (w *walk) next() ([]backends.Object, error) {
	for {
		if err := w.open(); err != nil {
			return nil, err
		}
		entries, err := w.file.ReadDir(page)
		if errors.Is(err, io.EOF) || isNotExist(err) {
			w.close()
			continue
		}
		var objects []backends.Object
		if err == nil {
			objects, err = w.objects(entries)
		}
		if err != nil {
			w.close()
			return nil, err
		}
		if len(objects) > 0 {
			return objects, nil
		}
	}
}

// open opens the next directory, unless one is open. A directory that was deleted meanwhile, or is an object, counts as
// empty.
func (w *walk) open() (err error) {
	for w.dir == nil {
		if len(w.pending) == 0 {
			return io.EOF
		}
		last := len(w.pending) - 1
		w.name, w.pending = w.pending[last], w.pending[:last]
		if w.dir, err = w.root.OpenRoot(w.name); err != nil {
			w.dir = nil
			if info, err2 := w.root.Lstat(w.name); !isNotExist(err2) && (err2 != nil || info.IsDir()) {
				return err
			}
			continue
		}
		if w.file, err = w.dir.Open("."); err != nil {
			w.close()
			return err
		}
	}
	return nil
}

// objects returns the objects among the entries of a directory, and queues the directories.
func (w *walk) objects(entries []fs.DirEntry) ([]backends.Object, error) {
	objects := make([]backends.Object, 0, len(entries))
	for _, e := range entries {
		name := path.Join(w.name, e.Name())
		switch {
		case backends.CheckName(name) != nil:
		case e.IsDir():
			w.pending = append(w.pending, name)
		case e.Type().IsRegular():
			info, err := w.dir.Lstat(e.Name())
			if isNotExist(err) {
				continue
			}
			if err != nil {
				return nil, err
			}
			objects = append(objects, backends.Object{Name: name, Size: info.Size()})
		}
	}
	return objects, nil
}

func (w *walk) close() {
	if w.dir != nil {
		_ = w.file.Close()
		_ = w.dir.Close()
		w.dir, w.file = nil, nil
	}
}
