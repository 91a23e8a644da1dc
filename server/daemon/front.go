package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/rpc"
)

// front is the gRPC server. Its health service reports SERVING for the whole server while it answers (liveness), and
// for the WalService while it accepts copies (readiness).
type front struct {
	opts    Options
	service *rpc.Service
	grpc    *grpc.Server
	health  *health.Server
	served  chan error // the result of Serve
}

// listen starts to answer requests. It calls failed if it cannot.
func listen(l net.Listener, service *rpc.Service, opts Options, failed func()) *front {
	f := &front{opts: opts, service: service, served: make(chan error, 1)}
	f.grpc, f.health = service.GRPC()
	f.report(grpc_health_v1.HealthCheckResponse_NOT_SERVING)
	go func() {
		defer failed()
		err := f.grpc.Serve(l)
		if err != nil && !errors.Is(err, grpc.ErrServerStopped) {
			err = fmt.Errorf("serve on %s: %w", l.Addr(), err)
		} else {
			err = nil
		}
		f.served <- err
	}()
	call(opts.Listening)
	return f
}

// ready reports that copies are accepted.
func (f *front) ready() {
	f.report(grpc_health_v1.HealthCheckResponse_SERVING)
	call(f.opts.Ready)
}

func (f *front) report(s grpc_health_v1.HealthCheckResponse_ServingStatus) {
	f.health.SetServingStatus(walbridgev1.WalService_ServiceDesc.ServiceName, s)
}

// stop finishes accepted requests, within DrainTimeout, and returns an error if the server had already failed.
func (f *front) stop() error {
	call(f.opts.Stopping)
	f.opts.Logger.Info("stopping", "inflight_bytes", f.service.InflightBytes())
	f.health.Shutdown()
	f.service.Stop()
	drain, cancel := context.WithTimeout(context.Background(), f.opts.DrainTimeout)
	defer cancel()
	late := context.AfterFunc(drain, func() {
		f.opts.Logger.Warn("drain timeout: canceling the remaining requests")
		f.grpc.Stop()
	})
	defer late()
	f.grpc.GracefulStop()
	return <-f.served
}

func call(f func()) {
	if f != nil {
		f()
	}
}
