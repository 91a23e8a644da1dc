package gcs

import (
	"context"
	"errors"
	"fmt"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"
)

// errNoResponse replaces the clean end of a stream that has returned nothing. It wraps io.ErrUnexpectedEOF, so that the SDK
// retries.
var errNoResponse = fmt.Errorf("the service closed the stream without a response: %w", io.ErrUnexpectedEOF)

// readStream is a gRPC stream that reports why the service has closed it, so that the SDK can retry transient errors. If
// the service closes a plain stream before the request is sent, SendMsg fails with a bare io.EOF. Only RecvMsg would
// return the reason, and the SDK does not call it then.
type readStream struct {
	grpc.ClientStream
	hasResponded bool
}

// interceptRead turns every stream of a client into a readStream. Do not use it for a client that writes. Such a client
// receives while it sends, and a stream does not allow concurrent calls of RecvMsg.
func interceptRead(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string,
	open grpc.Streamer, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	s, err := open(ctx, desc, conn, method, opts...)
	if err != nil {
		return nil, err
	}
	return &readStream{ClientStream: s}, nil
}

func (s *readStream) SendMsg(m any) error {
	err := s.ClientStream.SendMsg(m)
	if !errors.Is(err, io.EOF) {
		return err
	}
	// Skip any responses, up to the error that has ended the stream.
	for {
		if err := s.RecvMsg(new(emptypb.Empty)); err != nil {
			return err
		}
	}
}

func (s *readStream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	if errors.Is(err, io.EOF) && !s.hasResponded {
		return errNoResponse
	}
	if err == nil {
		s.hasResponded = true
	}
	return err
}
