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

// exportTimeout limits one request to the collector.
const exportTimeout = 5 * time.Second

// New returns a Tracer. It does not wait for the collector, which may start later.
func New(ctx context.Context, o Options) (*Tracer, error) {
	otlp, err := otlptracegrpc.New(ctx,
		otlptracegrpc.WithEndpointURL(o.Endpoint),
		otlptracegrpc.WithHeaders(parseHeaders(o.Headers)),
		otlptracegrpc.WithTimeout(exportTimeout))
	if err != nil {
		return nil, fmt.Errorf("tracing.endpoint %s: %w", o.Endpoint, err)
	}
	exporter := &brokerExporter{SpanExporter: otlp}
	service := resource.NewSchemaless(
		attribute.String("service.name", "walbridge"),
		attribute.String("service.version", o.Version))
	exporter.resource.Store(service)

	provider := sdk.NewTracerProvider(
		sdk.WithBatcher(exporter), // The batcher drops spans when its queue is full.
		sdk.WithSampler(sdk.ParentBased(sdk.TraceIDRatioBased(o.SampleRatio))))
	return &Tracer{provider: provider, exporter: exporter}, nil
}

// parseHeaders parses the format of Options.Headers.
func parseHeaders(list string) map[string]string {
	headers := map[string]string{}
	for pair := range strings.SplitSeq(list, ",") {
		if name, value, ok := strings.Cut(pair, "="); ok {
			headers[name] = value
		}
	}
	return headers
}

// SetBroker adds the broker's identity to all spans that are not exported yet.
func (t *Tracer) SetBroker(cluster string, broker int32) {
	attrs := t.exporter.resource.Load().Attributes()
	attrs = append(attrs, attribute.String("walbridge.cluster", cluster), attribute.Int("walbridge.broker", int(broker)))
	t.exporter.resource.Store(resource.NewSchemaless(attrs...))
}

// brokerExporter sets each span's resource, which is the set of attributes that describes this process. It does so at export
// time, because a provider's resource is immutable, and the daemon learns the broker's identity only after its start.
type brokerExporter struct {
	sdk.SpanExporter
	resource atomic.Pointer[resource.Resource]
}

func (e *brokerExporter) ExportSpans(ctx context.Context, spans []sdk.ReadOnlySpan) error {
	wrapped := make([]sdk.ReadOnlySpan, len(spans))
	for i, span := range spans {
		wrapped[i] = resourceSpan{ReadOnlySpan: span, resource: e.resource.Load()}
	}
	return e.SpanExporter.ExportSpans(ctx, wrapped)
}

// resourceSpan is a span with a replaced resource.
type resourceSpan struct {
	sdk.ReadOnlySpan
	resource *resource.Resource
}

func (s resourceSpan) Resource() *resource.Resource { return s.resource }

// Server returns the gRPC option that adds a span to every request, continuing the caller's W3C trace context.
func (t *Tracer) Server() grpc.ServerOption {
	handler := otelgrpc.NewServerHandler(
		otelgrpc.WithTracerProvider(t.provider),
		otelgrpc.WithPropagators(propagation.TraceContext{}))
	return grpc.StatsHandler(handler)
}

// Close flushes buffered spans until ctx is done.
func (t *Tracer) Close(ctx context.Context) error { return t.provider.Shutdown(ctx) }
