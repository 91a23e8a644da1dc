package s3

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/internal/retry"
)

// deleteBatch is the maximum number of keys per request.
const deleteBatch = 1000

// Delete implements backends.Bucket. It does not send confirmed keys again, so a store that throttles gets fewer keys
// each time.
func (b *Bucket) Delete(ctx context.Context, names []string) (deleted []string, err error) {
	for _, name := range names {
		if err := backends.CheckName(name); err != nil {
			return nil, b.wrapError("delete", name, err)
		}
	}
	if err := ctx.Err(); err != nil {
		return nil, b.wrapError(fmt.Sprintf("delete %d objects of", len(names)), "", err)
	}
	var failed []error
	for batch := range slices.Chunk(names, deleteBatch) {
		d := &deletion{bucket: b, left: make(map[string]string, len(batch))}
		for _, name := range batch {
			d.left[b.key(name)] = name
		}
		err := b.do(ctx, d.attempt)
		deleted = append(deleted, d.deleted...)
		failed = append(failed, d.permanentErrs...)
		if err != nil {
			failed = append(failed, fmt.Errorf("%d objects are left: %w", len(d.left), err))
			break
		}
	}
	if err := errors.Join(failed...); err != nil {
		return deleted, b.wrapError(fmt.Sprintf("delete %d objects of", len(names)), "", err)
	}
	return deleted, nil
}

// deletion is the deletion of one batch.
type deletion struct {
	bucket        *Bucket
	left          map[string]string // key to name
	deleted       []string
	permanentErrs []error // errors of keys that another attempt would not delete
}

// attempt requests the deletion of the remaining keys. It fails while another attempt may delete more.
func (d *deletion) attempt(ctx context.Context) error {
	if len(d.left) == 0 {
		return nil
	}
	out, err := d.bucket.client.DeleteObjects(ctx, &s3.DeleteObjectsInput{
		Bucket: &d.bucket.options.Bucket,
		Delete: &types.Delete{Objects: d.identifiers()},
	})
	if err != nil {
		return err
	}
	for _, o := range out.Deleted {
		d.confirm(aws.ToString(o.Key))
	}
	var worst error
	for _, e := range out.Errors {
		if err := d.failed(e); err != nil && (worst == nil || retryClass(err, d.bucket.express) == retry.Throttled) {
			worst = err
		}
	}
	if worst == nil && len(d.left) > 0 {
		worst = errUnconfirmed
	}
	return worst
}

// errUnconfirmed means that the response does not mention some keys.
var errUnconfirmed = fmt.Errorf("the store confirmed only some of the objects: %w", errShort)

func (d *deletion) identifiers() []types.ObjectIdentifier {
	ids := make([]types.ObjectIdentifier, 0, len(d.left))
	for key := range d.left {
		ids = append(ids, types.ObjectIdentifier{Key: &key})
	}
	return ids
}

func (d *deletion) confirm(key string) {
	if name, ok := d.left[key]; ok {
		d.deleted = append(d.deleted, name)
		delete(d.left, key)
	}
}

// failed records the error of one key, and returns it if another attempt is worthwhile.
func (d *deletion) failed(e types.Error) error {
	if e.Key == nil || e.Code == nil {
		return nil
	}
	if *e.Code == "NoSuchKey" {
		d.confirm(*e.Key)
		return nil
	}
	err := &smithy.GenericAPIError{Code: *e.Code, Message: aws.ToString(e.Message)}
	if retryClass(err, d.bucket.express) != retry.Permanent {
		return err
	}
	if name, ok := d.left[*e.Key]; ok {
		d.permanentErrs = append(d.permanentErrs, fmt.Errorf("%s: %w", name, classify(err)))
		delete(d.left, *e.Key)
	}
	return nil
}
