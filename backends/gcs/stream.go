package gcs

import (
	"context"
	"errors"
	"fmt"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"
)

// errNoResponse wraps an error that makes the SDK retry.
var errNoResponse = fmt.Errorf("the service closed the stream without a response: %w", io.ErrUnexpectedEOF)

// readStream returns the service's error of a failed read, so that the SDK can retry transient errors. If the service
// closes a stream before the request is sent, gRPC fails SendMsg with a bare io.EOF and returns the reason only from
// RecvMsg, which the SDK then does not call.
type readStream struct {
	grpc.ClientStream
	responded bool
}

// interceptRead turns every stream of a client into a readStream. Do not use it for clients that write: they receive
// while they send.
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
	for err = nil; err == nil; {
		err = s.RecvMsg(new(emptypb.Empty))
	}
	return err
}

func (s *readStream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	if errors.Is(err, io.EOF) && !s.responded {
		return errNoResponse
	}
	s.responded = s.responded || err == nil
	return err
}
