package combine

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/walbridge/walbridge/server/format/frame"
)

// frameSpan is the span of a frame. It is a no-op if none of its uploads is traced.
type frameSpan struct{ trace.Span }

// traceFrame starts the span of batch's frame. A span has one parent, but a frame has many uploads: the first traced
// upload becomes the parent, and the others are linked in both directions. Spans started with the returned ctx are
// children of the frame's span.
func traceFrame(ctx context.Context, batch []*request) (context.Context, frameSpan) {
	var uploads []trace.Span
	for _, r := range batch {
		upload := trace.SpanFromContext(r.ctx)
		if upload.IsRecording() {
			uploads = append(uploads, upload)
		}
	}
	if len(uploads) == 0 {
		return ctx, frameSpan{trace.SpanFromContext(ctx)}
	}
	tracer := uploads[0].TracerProvider().Tracer("github.com/walbridge/walbridge/server/write/combine")
	ctx, span := tracer.Start(trace.ContextWithSpan(ctx, uploads[0]), "combine.frame",
		trace.WithAttributes(attribute.Int("walbridge.uploads", len(batch))))
	for _, upload := range uploads[1:] {
		span.AddLink(trace.Link{SpanContext: upload.SpanContext()})
		upload.AddLink(trace.Link{SpanContext: span.SpanContext()})
	}
	return ctx, frameSpan{span}
}

// recordExtent adds the location of the stored frame.
func (s frameSpan) recordExtent(cluster string, extent frame.Extent) {
	if !s.IsRecording() {
		return
	}
	s.SetAttributes(
		attribute.String("walbridge.object", extent.Object.Name(cluster)),
		attribute.Int64("walbridge.position", extent.Position),
		attribute.Int64("walbridge.bytes", int64(extent.Length)),
	)
}

func (s frameSpan) recordFailure(err error) { s.SetStatus(codes.Error, err.Error()) }
