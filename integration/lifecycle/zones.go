package lifecycle

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/server/frame"
)

// zones are directories, which are looked at without the product's help.
type zones struct {
	dir string
	// ended is when the load did.
	ended time.Time
}

// sizes say how much all zones had together.
type sizes struct {
	peak int64
	// overBound is the most that was there at a time, over what had come within the bound.
	overBound float64
}

// watch measures every second until ctx ends. What has come within the bound may be there, and nothing else.
func (z *zones) watch(ctx context.Context, bound time.Duration) (s sizes) {
	type sample struct {
		at   time.Time
		came int64 // since the first one
	}
	samples := []sample{{at: time.Now()}}
	before, came := map[string]int64{}, int64(0)
	for {
		now, err := z.files()
		if err == nil {
			var size int64
			for path, length := range now {
				size += length
				came += length - before[path]
			}
			before = now
			samples = append(samples, sample{time.Now(), came})
			for time.Since(samples[1].at) >= bound {
				samples = samples[1:]
			}
			s.peak = max(s.peak, size)
			s.overBound = max(s.overBound, float64(size)/float64(max(1, came-samples[0].came)))
		}
		if await.Sleep(ctx, time.Second) != nil {
			return s
		}
	}
}

// files returns the length of each file of each zone.
func (z *zones) files() (map[string]int64, error) {
	lengths := map[string]int64{}
	err := z.each(func(path string, d fs.DirEntry) error {
		info, err := d.Info()
		if err == nil {
			lengths[path] = info.Size()
		}
		return err
	})
	return lengths, err
}

// each calls f for every file, by <zone>/<name>. What is deleted meanwhile is left out.
func (z *zones) each(f func(name string, d fs.DirEntry) error) error {
	return filepath.WalkDir(z.dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			err = f(strings.TrimPrefix(path, z.dir+"/"), d)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
}

// all counts the objects that were opened before the load ended.
func (z *zones) all(context.Context) (n int, err error) {
	err = z.each(func(path string, _ fs.DirEntry) error {
		_, name, _ := strings.Cut(path, "/")
		if _, id, err := frame.ParseName(name); err == nil && ulid.Time(id.ULID.Time()).Before(z.ended) {
			n++
		}
		return nil
	})
	return n, err
}

// replicated counts those that have no data of partitions with one replica: the claim of their incarnation says so.
func (z *zones) replicated(context.Context) (n int, err error) {
	kinds := map[string]bool{} // by incarnation
	err = z.each(func(path string, _ fs.DirEntry) error {
		_, name, _ := strings.Cut(path, "/")
		_, id, err := frame.ParseName(name)
		if err != nil || !ulid.Time(id.ULID.Time()).Before(z.ended) {
			return nil
		}
		incarnation := filepath.Dir(filepath.Dir(name))
		is, known := kinds[incarnation]
		if !known {
			is = z.claimed(incarnation, `"kind":"replicated"`)
			kinds[incarnation] = is
		}
		if is {
			n++
		}
		return nil
	})
	return n, err
}

// claimed reports whether a zone has the incarnation's claim with that text.
func (z *zones) claimed(incarnation, text string) bool {
	claims, _ := filepath.Glob(filepath.Join(z.dir, "*", filepath.Dir(incarnation), "incarnations", filepath.Base(incarnation)))
	for _, path := range claims {
		if content, err := os.ReadFile(path); err == nil && strings.Contains(string(content), text) {
			return true
		}
	}
	return false
}
