package backends

import (
	"context"
	"fmt"
	"iter"
)

// maxSmallObject is the size limit of ReadSmall, in bytes.
const maxSmallObject = 64 << 10

// ReadSmall returns the content of a listed object of at most 64 KiB, such as a claim or a marker. It fails for a larger
// one, because anyone who can write to the bucket chooses the size.
func ReadSmall(ctx context.Context, b Bucket, o Object) ([]byte, error) {
	if o.Size < 0 || o.Size > maxSmallObject {
		return nil, fmt.Errorf("the object has %d bytes, at most %d are expected", o.Size, maxSmallObject)
	}
	content := make([]byte, o.Size)
	if err := b.ReadAt(ctx, o.Name, content, 0); err != nil {
		return nil, err
	}
	return content, nil
}

// MaxListed limits the names that one listing may keep in memory, about 200 bytes each. Anyone who can write to the
// bucket chooses their number.
const MaxListed = 1 << 22

// CheckListed returns an error if a listing has more than MaxListed names.
func CheckListed(count int) error {
	if count > MaxListed {
		return fmt.Errorf("more than %d names", MaxListed)
	}
	return nil
}

// ListBounded is like b.List, but fails after MaxListed objects. It is for callers that keep what they have listed.
func ListBounded(ctx context.Context, b Bucket, dir string) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		count := 0
		for o, err := range b.List(ctx, dir) {
			count++
			if limitErr := CheckListed(count); limitErr != nil {
				yield(Object{}, fmt.Errorf("list %s: %w", dir, limitErr))
				return
			}
			if !yield(o, err) {
				return
			}
		}
	}
}
