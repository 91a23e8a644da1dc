package s3

import (
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/walbridge/walbridge/backends"
)

// List implements backends.Bucket. It skips keys that are not valid names, such as directory markers. A directory
// bucket lists without order and start key, and only whole directories, so other buckets are used the same way.
func (b *Bucket) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	return func(yield func(backends.Object, error) bool) {
		err := backends.CheckDir(dir)
		for token, more := (*string)(nil), true; more && err == nil; {
			if err = ctx.Err(); err != nil {
				break
			}
			var page *s3.ListObjectsV2Output
			if page, err = b.page(ctx, dir, token, nil); err != nil {
				break
			}
			for _, o := range b.objects(page) {
				if !yield(o, nil) {
					return
				}
			}
			token = page.NextContinuationToken
			more = token != nil
		}
		if err != nil {
			yield(backends.Object{}, b.wrapError("list", dir, err))
		}
	}
}

// Dirs implements backends.Bucket.
func (b *Bucket) Dirs(ctx context.Context, dir string) ([]string, error) {
	dirs, err := b.dirs(ctx, dir)
	if err != nil {
		return nil, b.wrapError("list directories of", dir, err)
	}
	slices.Sort(dirs)
	return dirs, nil
}

func (b *Bucket) dirs(ctx context.Context, dir string) (dirs []string, err error) {
	if err := backends.CheckDir(dir); err != nil {
		return nil, err
	}
	for token, more := (*string)(nil), true; more; {
		page, err := b.page(ctx, dir, token, aws.String("/"))
		if err != nil {
			return nil, err
		}
		for _, p := range page.CommonPrefixes {
			if name, ok := b.name(strings.TrimSuffix(aws.ToString(p.Prefix), "/")); ok {
				dirs = append(dirs, name)
			}
		}
		token = page.NextContinuationToken
		more = token != nil
	}
	return dirs, nil
}

// page returns one page of the objects below dir or, with a delimiter, of the directories directly below it.
func (b *Bucket) page(ctx context.Context, dir string, token, delimiter *string) (page *s3.ListObjectsV2Output, err error) {
	in := &s3.ListObjectsV2Input{Bucket: &b.options.Bucket, ContinuationToken: token, Delimiter: delimiter}
	if prefix := b.key(dir); prefix != "" {
		prefix += "/"
		in.Prefix = &prefix
	}
	err = b.do(ctx, func(ctx context.Context) error {
		page, err = b.client.ListObjectsV2(ctx, in)
		return err
	})
	return page, err
}

func (b *Bucket) objects(page *s3.ListObjectsV2Output) []backends.Object {
	objects := make([]backends.Object, 0, len(page.Contents))
	for _, o := range page.Contents {
		if o.Key == nil || o.Size == nil {
			continue
		}
		if name, ok := b.name(*o.Key); ok {
			objects = append(objects, backends.Object{Name: name, Size: *o.Size})
		}
	}
	return objects
}

// name returns the name for a key, if it is a valid one.
func (b *Bucket) name(key string) (string, bool) {
	prefix := ""
	if b.options.Prefix != "" {
		prefix = b.options.Prefix + "/"
	}
	name, ok := strings.CutPrefix(key, prefix)
	return name, ok && backends.CheckName(name) == nil
}
