package combine_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/server/write/combine"
)

// A frame's span is a child of its first traced upload, and linked to the others. Uploads that are not traced are only
// counted.
func TestFrameSpan(t *testing.T) {
	withCombiner(t, combine.Options{Interval: ms, Writers: 1}, func(t *testing.T, fx *fixture) {
		spans := tracetest.NewSpanRecorder()
		tracer := sdk.NewTracerProvider(sdk.WithSpanProcessor(spans)).Tracer("test")
		uploadAll := func(contexts ...context.Context) {
			for _, ctx := range contexts {
				fx.callers.Go(func() { _ = fx.try(ctx) })
				synctest.Wait() // Uploads arrive in this order.
			}
			fx.callers.Wait()
			synctest.Wait() // The span ends after the requests complete.
		}
		uploadAll(t.Context())
		require.Empty(t, spans.Ended(), "spans of an untraced frame")

		first, firstSpan := tracer.Start(t.Context(), "first")
		second, secondSpan := tracer.Start(t.Context(), "second")
		uploadAll(t.Context(), first, second)
		secondSpan.End()
		require.Len(t, spans.Ended(), 2)
		stored, linked := spans.Ended()[0], spans.Ended()[1]
		require.Equal(t, "combine.frame", stored.Name())
		require.Equal(t, firstSpan.SpanContext(), stored.Parent())
		require.NotEqual(t, codes.Error, stored.Status().Code)
		require.Equal(t, []sdk.Link{{SpanContext: linked.SpanContext()}}, stored.Links())
		require.Equal(t, []sdk.Link{{SpanContext: stored.SpanContext()}}, linked.Links())

		fx.plan.Set(faulty.Faults{Fail: 1, Err: backends.ErrDenied}, faulty.Append)
		uploadAll(first)
		require.Len(t, spans.Ended(), 3)
		require.Equal(t, codes.Error, spans.Ended()[2].Status().Code)
	})
}
