// Package tracing exports OpenTelemetry spans for RPCs and bucket operations. Export is asynchronous, and spans are
// dropped if the collector is unavailable.
package tracing

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/contrib/instrumentation/google.golang.org/grpc/otelgrpc"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"google.golang.org/grpc"
)

// Options configure a Tracer.
type Options struct {
	// Endpoint is the address of an OTLP collector over gRPC: http://host:port or https://host:port.
	Endpoint string
	// Headers are name=value pairs separated by commas.
	Headers string
	// SampleRatio is the fraction of requests to trace when the caller has made no sampling decision.
	SampleRatio float64
	// Version is the daemon's version.
	Version string
}

// Tracer creates and sends traces.
type Tracer struct {
	provider *sdk.TracerProvider
	exporter *brokerExporter
}

// New returns a Tracer. It does not wait for the collector, which may start later.
func New(ctx context.Context, o Options) (*Tracer, error) {
	headers := map[string]string{}
	for pair := range strings.SplitSeq(o.Headers, ",") {
		if name, value, ok := strings.Cut(pair, "="); ok {
			headers[name] = value
		}
	}
	otlp, err := otlptracegrpc.New(ctx, otlptracegrpc.WithEndpointURL(o.Endpoint),
		otlptracegrpc.WithHeaders(headers),
		otlptracegrpc.WithTimeout(5*time.Second))
	if err != nil {
		return nil, fmt.Errorf("tracing.endpoint %s: %w", o.Endpoint, err)
	}
	exporter := &brokerExporter{SpanExporter: otlp}
	exporter.resource.Store(resource.NewSchemaless(
		attribute.String("service.name", "walbridge"), attribute.String("service.version", o.Version)))
	return &Tracer{exporter: exporter, provider: sdk.NewTracerProvider(
		sdk.WithBatcher(exporter), // Its queue is limited; it drops spans when full.
		sdk.WithSampler(sdk.ParentBased(sdk.TraceIDRatioBased(o.SampleRatio))),
	)}, nil
}

// SetBroker adds the broker's identity to the resource of all spans that are not exported yet.
func (t *Tracer) SetBroker(cluster string, broker int32) {
	t.exporter.resource.Store(resource.NewSchemaless(append(t.exporter.resource.Load().Attributes(),
		attribute.String("walbridge.cluster", cluster), attribute.Int("walbridge.broker", int(broker)))...))
}

// brokerExporter sets the resource at export time, because a provider's resource is immutable.
type brokerExporter struct {
	sdk.SpanExporter
	resource atomic.Pointer[resource.Resource]
}

func (e *brokerExporter) ExportSpans(ctx context.Context, spans []sdk.ReadOnlySpan) error {
	wrapped := make([]sdk.ReadOnlySpan, len(spans))
	for i, span := range spans {
		wrapped[i] = resourceSpan{span, e.resource.Load()}
	}
	return e.SpanExporter.ExportSpans(ctx, wrapped)
}

type resourceSpan struct {
	sdk.ReadOnlySpan
	resource *resource.Resource
}

func (s resourceSpan) Resource() *resource.Resource { return s.resource }

// Server adds a span to every request, continuing the caller's W3C trace context.
func (t *Tracer) Server() grpc.ServerOption {
	return grpc.StatsHandler(otelgrpc.NewServerHandler(
		otelgrpc.WithTracerProvider(t.provider), otelgrpc.WithPropagators(propagation.TraceContext{})))
}

// Close flushes buffered spans until ctx is done.
func (t *Tracer) Close(ctx context.Context) error { return t.provider.Shutdown(ctx) }
