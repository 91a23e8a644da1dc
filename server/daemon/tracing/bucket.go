package tracing

import (
	"context"
	"iter"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/walbridge/walbridge/backends"
)

// instrumentationName identifies the code that has created a span.
const instrumentationName = "github.com/walbridge/walbridge/server/daemon/tracing"

// Wrap returns a bucket that records a span for every operation of b. The span is a child of the span in the operation's
// context, such as that of a frame. zone is the bucket's name in the spans.
func (t *Tracer) Wrap(b backends.Bucket, zone string) backends.Bucket {
	return &bucket{Bucket: b, zone: zone, tracer: t.provider.Tracer(instrumentationName)}
}

// bucket is the decorator that Wrap returns.
type bucket struct {
	backends.Bucket
	zone   string
	tracer trace.Tracer
}

// startSpan starts the span of an operation. The returned function ends the span with the operation's error.
func (b *bucket) startSpan(
	ctx context.Context, op, object string, attrs ...attribute.KeyValue,
) (context.Context, func(error)) {
	attrs = append(attrs, attribute.String("walbridge.zone", b.zone), attribute.String("walbridge.object", object))
	ctx, span := b.tracer.Start(ctx, "zone."+op, trace.WithSpanKind(trace.SpanKindClient), trace.WithAttributes(attrs...))
	return ctx, func(err error) {
		if err != nil {
			span.SetStatus(codes.Error, err.Error())
		}
		span.End()
	}
}

func (b *bucket) Create(ctx context.Context, name string) (backends.Writer, error) {
	spanCtx, end := b.startSpan(ctx, "create", name)
	w, err := b.Bucket.Create(spanCtx, name)
	end(err)
	if err != nil {
		return nil, err
	}
	return &writer{Writer: w, bucket: b, name: name}, nil
}

func (b *bucket) ReadAt(ctx context.Context, name string, p []byte, off int64) error {
	ctx, end := b.startSpan(ctx, "read", name, attribute.Int("walbridge.bytes", len(p)))
	err := b.Bucket.ReadAt(ctx, name, p, off)
	end(err)
	return err
}

func (b *bucket) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	return func(yield func(backends.Object, error) bool) {
		spanCtx, end := b.startSpan(ctx, "list", dir)
		var listErr error
		defer func() { end(listErr) }()
		for o, err := range b.Bucket.List(spanCtx, dir) {
			listErr = err
			if !yield(o, err) {
				return
			}
		}
	}
}

func (b *bucket) Dirs(ctx context.Context, dir string) ([]string, error) {
	ctx, end := b.startSpan(ctx, "list", dir)
	dirs, err := b.Bucket.Dirs(ctx, dir)
	end(err)
	return dirs, err
}

func (b *bucket) Delete(ctx context.Context, names []string) ([]string, error) {
	ctx, end := b.startSpan(ctx, "delete", "", attribute.Int("walbridge.objects", len(names)))
	deleted, err := b.Bucket.Delete(ctx, names)
	end(err)
	return deleted, err
}

// writer records a span for every Append to the object name.
type writer struct {
	backends.Writer
	bucket *bucket
	name   string
}

func (w *writer) Append(ctx context.Context, p []byte, crc uint32) error {
	ctx, end := w.bucket.startSpan(ctx, "append", w.name, attribute.Int("walbridge.bytes", len(p)))
	err := w.Writer.Append(ctx, p, crc)
	end(err)
	return err
}
