package rpc

import (
	"context"
	"errors"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/fence"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/relay/buffer"
	"github.com/walbridge/walbridge/server/write/combine"
)

// Domain is the domain of the google.rpc.ErrorInfo in every error of the service.
const Domain = "walbridge"

// Errors of the service itself.
var (
	errInvalid  = errors.New("invalid request")
	errIdentity = errors.New("wrong cluster or broker")
	errFull     = errors.New("too many bytes in flight")
	errStopping = errors.New("the daemon is stopping")
	errNotReady = errors.New("not ready: the daemon is waiting")
)

// statusMapping assigns a gRPC code and an ErrorInfo reason to the errors that match target.
type statusMapping struct {
	target error
	code   codes.Code
	reason string
}

// statusMappings is the only mapping from errors to gRPC codes; its counterpart is StatusMapping in java-shim. The
// first match wins.
var statusMappings = []statusMapping{
	{errInvalid, codes.InvalidArgument, "INVALID"},
	{fence.ErrFenced, codes.FailedPrecondition, "FENCED"},
	{errIdentity, codes.FailedPrecondition, "IDENTITY"},
	{errStopping, codes.Unavailable, "UNAVAILABLE"},
	{errNotReady, codes.Unavailable, "UNAVAILABLE"},
	{errFull, codes.ResourceExhausted, "FULL"},
	{buffer.ErrExhausted, codes.ResourceExhausted, "FULL"},
	{catalog.ErrFull, codes.ResourceExhausted, "FULL"},
	{combine.ErrFull, codes.ResourceExhausted, "FULL"},
	{combine.ErrClosed, codes.Unavailable, "UNAVAILABLE"},
	{context.DeadlineExceeded, codes.DeadlineExceeded, "UNAVAILABLE"},
	{context.Canceled, codes.Canceled, "UNAVAILABLE"},
	{catalog.ErrNoSection, codes.InvalidArgument, "INVALID"},
	{frame.ErrAuthentication, codes.DataLoss, "CHECKSUM"},
	{backends.ErrChecksum, codes.DataLoss, "CHECKSUM"},
	{backends.ErrNotFound, codes.NotFound, "NOT_FOUND"},
	{backends.ErrRange, codes.OutOfRange, "RANGE"},
	{backends.ErrDenied, codes.PermissionDenied, "DENIED"},
	{backends.ErrThrottled, codes.ResourceExhausted, "THROTTLED"},
	{backends.ErrTooLarge, codes.InvalidArgument, "INVALID"},
}

// classify returns the gRPC code and the ErrorInfo reason of err. An error without a mapping is UNAVAILABLE, which
// means that the outcome is unknown.
func classify(err error) (code codes.Code, reason string) {
	if _, isCorrupt := errors.AsType[*frame.CorruptError](err); isCorrupt {
		return codes.DataLoss, "CHECKSUM"
	}
	for _, m := range statusMappings {
		if errors.Is(err, m.target) {
			return m.code, m.reason
		}
	}
	return codes.Unavailable, "UNAVAILABLE"
}

// toStatus converts err into a gRPC status with a code, the full message and a reason. It returns nil, or an error that
// already has a status, unchanged.
func toStatus(err error) error {
	if err == nil {
		return nil
	}
	if _, ok := status.FromError(err); ok {
		return err
	}
	code, reason := classify(err)
	st, detailsErr := status.New(code, err.Error()).WithDetails(&errdetails.ErrorInfo{Domain: Domain, Reason: reason})
	if detailsErr != nil {
		return status.Error(code, err.Error())
	}
	return st.Err()
}
