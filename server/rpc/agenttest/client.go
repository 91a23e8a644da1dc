package agenttest

import (
	"context"
	"errors"
	"io"

	"google.golang.org/grpc"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// Client calls all services of a daemon.
type Client struct {
	walbridgev1.WalServiceClient
	walbridgev1.AgentServiceClient
	walbridgev1.AdminServiceClient
}

// NewClient returns a Client that uses conn.
func NewClient(conn grpc.ClientConnInterface) Client {
	return Client{
		walbridgev1.NewWalServiceClient(conn), walbridgev1.NewAgentServiceClient(conn), walbridgev1.NewAdminServiceClient(conn),
	}
}

// Whole returns the request for whole sections of one copy.
func Whole(location []byte, sections ...*walbridgev1.SectionRange) *walbridgev1.FetchLogSegmentRequest {
	return &walbridgev1.FetchLogSegmentRequest{Locations: [][]byte{location}, Sections: sections}
}

// Part returns the request for the bytes from start to end, inclusive, of one section.
func Part(location []byte, section *walbridgev1.SectionRange, start, end int64) *walbridgev1.FetchLogSegmentRequest {
	request := Whole(location, section)
	request.StartPosition = start
	request.EndPosition = &end
	return request
}

// Fetch calls FetchLogSegment, and returns all chunks.
func (c Client) Fetch(ctx context.Context, request *walbridgev1.FetchLogSegmentRequest) ([]byte, error) {
	stream, err := c.FetchLogSegment(ctx, request)
	if err != nil {
		return nil, err
	}
	var data []byte
	for {
		message, err := stream.Recv()
		switch {
		case errors.Is(err, io.EOF):
			return data, nil
		case err != nil:
			return nil, err
		case data == nil:
			data = message.GetChunk() // The benchmarks would measure a copy of the relay's only chunk.
		default:
			data = append(data, message.GetChunk()...)
		}
	}
}
