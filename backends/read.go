package backends

import (
	"context"
	"fmt"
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
