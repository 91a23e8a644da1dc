package s3

import (
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/internal/objstore"
)

// List implements backends.Bucket. It skips keys that are not valid names, such as directory markers. A directory
// bucket lists without order and start key, and only whole directories, so other buckets are used the same way.
func (b *Bucket) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	return func(yield func(backends.Object, error) bool) {
		err := b.pages(ctx, dir, nil, func(page *s3.ListObjectsV2Output) bool {
			for _, o := range page.Contents {
				name, ok := objstore.Name(b.options.Prefix, aws.ToString(o.Key))
				if ok && o.Size != nil && !yield(backends.Object{Name: name, Size: *o.Size}, nil) {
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
func (b *Bucket) Dirs(ctx context.Context, dir string) (dirs []string, err error) {
	err = b.pages(ctx, dir, aws.String("/"), func(page *s3.ListObjectsV2Output) bool {
		for _, p := range page.CommonPrefixes {
			if name, ok := objstore.Name(b.options.Prefix, strings.TrimSuffix(aws.ToString(p.Prefix), "/")); ok {
				dirs = append(dirs, name)
			}
		}
		return true
	})
	if err != nil {
		return nil, b.wrapError("list directories of", dir, err)
	}
	slices.Sort(dirs)
	return dirs, nil
}

// pages calls visit, until it returns false, with each page of the objects below dir or, with a delimiter, of the
// directories directly below it.
func (b *Bucket) pages(
	ctx context.Context, dir string, delimiter *string, visit func(*s3.ListObjectsV2Output) bool,
) error {
	if err := backends.CheckDir(dir); err != nil {
		return err
	}
	in := &s3.ListObjectsV2Input{Bucket: &b.options.Bucket, Delimiter: delimiter}
	if prefix := objstore.DirPrefix(b.options.Prefix, dir); prefix != "" {
		in.Prefix = &prefix
	}
	for ctx.Err() == nil {
		var page *s3.ListObjectsV2Output
		err := b.do(ctx, func(ctx context.Context) (err error) {
			page, err = b.client.ListObjectsV2(ctx, in)
			return err
		})
		if err != nil || !visit(page) || page.NextContinuationToken == nil {
			return err
		}
		in.ContinuationToken = page.NextContinuationToken
	}
	return ctx.Err()
}
