// Package tracing exports OpenTelemetry spans for RPCs and bucket operations. Export is asynchronous, and spans are
// dropped if the collector is unavailable.
package tracing

import (
	"context"
	"fmt"
	"strings"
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
	// Version, Cluster and Broker identify this daemon in its traces.
	Version, Cluster string
	Broker           int32
}

// Tracer creates and sends traces.
type Tracer struct {
	provider *sdk.TracerProvider
}

// New returns a Tracer. It does not wait for the collector, which may start later.
func New(ctx context.Context, o Options) (*Tracer, error) {
	headers := map[string]string{}
	for pair := range strings.SplitSeq(o.Headers, ",") {
		if name, value, ok := strings.Cut(pair, "="); ok {
			headers[name] = value
		}
	}
	exporter, err := otlptracegrpc.New(ctx, otlptracegrpc.WithEndpointURL(o.Endpoint),
		otlptracegrpc.WithHeaders(headers),
		otlptracegrpc.WithTimeout(5*time.Second))
	if err != nil {
		return nil, fmt.Errorf("tracing.endpoint %s: %w", o.Endpoint, err)
	}
	return &Tracer{provider: sdk.NewTracerProvider(
		sdk.WithBatcher(exporter), // Its queue is limited; it drops spans when full.
		sdk.WithSampler(sdk.ParentBased(sdk.TraceIDRatioBased(o.SampleRatio))),
		sdk.WithResource(resource.NewSchemaless(
			attribute.String("service.name", "walbridge"), attribute.String("service.version", o.Version),
			attribute.String("walbridge.cluster", o.Cluster), attribute.Int("walbridge.broker", int(o.Broker)))),
	)}, nil
}

// Server adds a span to every request, continuing the caller's W3C trace context.
func (t *Tracer) Server() grpc.ServerOption {
	return grpc.StatsHandler(otelgrpc.NewServerHandler(
		otelgrpc.WithTracerProvider(t.provider), otelgrpc.WithPropagators(propagation.TraceContext{})))
}

// Close flushes buffered spans until ctx is done.
func (t *Tracer) Close(ctx context.Context) error { return t.provider.Shutdown(ctx) }
