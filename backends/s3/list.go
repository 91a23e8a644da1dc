package s3

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/internal/objstore"
)

// List implements backends.Bucket. It skips keys that are not valid names, such as directory markers.
//
// A directory bucket lists only whole directories, in no order, and does not support a start key. List uses general
// purpose buckets in the same way.
func (b *Bucket) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	return func(yield func(backends.Object, error) bool) {
		err := b.visitPages(ctx, dir, nil, func(page *s3.ListObjectsV2Output) bool {
			for _, object := range page.Contents {
				name, isValid := objstore.Name(b.options.Prefix, aws.ToString(object.Key))
				if !isValid || object.Size == nil {
					continue
				}
				if !yield(backends.Object{Name: name, Size: *object.Size}, nil) {
					return false
				}
			}
			return true
		})
		if err != nil {
			yield(backends.Object{}, b.wrapError("list", dir, err))
		}
	}
}

// Dirs implements backends.Bucket.
func (b *Bucket) Dirs(ctx context.Context, dir string) ([]string, error) {
	var dirs []string
	err := b.visitPages(ctx, dir, aws.String("/"), func(page *s3.ListObjectsV2Output) bool {
		for _, prefix := range page.CommonPrefixes {
			key := strings.TrimSuffix(aws.ToString(prefix.Prefix), "/")
			if name, isValid := objstore.Name(b.options.Prefix, key); isValid {
				dirs = append(dirs, name)
			}
		}
		return len(dirs) <= backends.MaxListed
	})
	if err == nil {
		err = backends.CheckListed(len(dirs))
	}
	if err != nil {
		return nil, b.wrapError("list directories of", dir, err)
	}
	slices.Sort(dirs)
	return dirs, nil
}

// visitPages lists dir, and calls visit with each page until visit returns false. With a nil delimiter, the pages have all
// objects below dir. With the delimiter "/", they have the directories directly below dir.
func (b *Bucket) visitPages(
	ctx context.Context, dir string, delimiter *string, visit func(*s3.ListObjectsV2Output) bool,
) error {
	if err := backends.CheckDir(dir); err != nil {
		return err
	}
	input := &s3.ListObjectsV2Input{Bucket: &b.options.Bucket, Delimiter: delimiter}
	if prefix := objstore.DirPrefix(b.options.Prefix, dir); prefix != "" {
		input.Prefix = &prefix
	}
	for ctx.Err() == nil {
		var page *s3.ListObjectsV2Output
		err := b.doWithRetries(ctx, func(ctx context.Context) (err error) {
			page, err = b.client.ListObjectsV2(ctx, input)
			if err != nil {
				return err
			}
			return checkPage(page)
		})
		if err != nil {
			return err
		}
		wantsMore := visit(page)
		if !wantsMore || aws.ToString(page.NextContinuationToken) == "" {
			return nil
		}
		input.ContinuationToken = page.NextContinuationToken
	}
	return ctx.Err()
}

// checkPage fails unless a page states whether and where the listing continues. The SDK also accepts an empty body or an HTML
// page, as a listing without objects.
func checkPage(page *s3.ListObjectsV2Output) error {
	if page.IsTruncated == nil {
		return fmt.Errorf("%w: it is no listing", errForeignResponse)
	}
	if *page.IsTruncated && aws.ToString(page.NextContinuationToken) == "" {
		return fmt.Errorf("%w: the listing is truncated, but has no continuation token", errForeignResponse)
	}
	return nil
}
