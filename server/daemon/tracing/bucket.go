package tracing

import (
	"context"
	"iter"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/walbridge/walbridge/backends"
)

// Wrap returns b with a span for every operation in the zone, as a child of its caller's span, such as a frame's span.
func (t *Tracer) Wrap(b backends.Bucket, zone string) backends.Bucket {
	return &bucket{
		Bucket: b, zone: zone, tracer: t.provider.Tracer("github.com/walbridge/walbridge/server/daemon/tracing"),
	}
}

type bucket struct {
	backends.Bucket
	zone   string
	tracer trace.Tracer
}

// startSpan starts a span; the returned function ends it with the operation's error.
func (b *bucket) startSpan(ctx context.Context, op, object string, attrs ...attribute.KeyValue,
) (context.Context, func(error)) {
	ctx, s := b.tracer.Start(ctx, "zone."+op, trace.WithSpanKind(trace.SpanKindClient), trace.WithAttributes(
		append(attrs, attribute.String("walbridge.zone", b.zone), attribute.String("walbridge.object", object))...))
	return ctx, func(err error) {
		if err != nil {
			s.SetStatus(codes.Error, err.Error())
		}
		s.End()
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
