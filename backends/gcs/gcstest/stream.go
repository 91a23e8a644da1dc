package gcstest

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/walbridge/walbridge/internal/sleep"
)

// writeStream is one BidiWriteObject call: it creates or takes over one object, and appends to it.
type writeStream struct {
	server *Server
	stream grpc.ServerStream
	ctx    context.Context
	end    func(error) // cancels the stream from another goroutine

	bucket     *bucket
	spec       message // the WriteObjectSpec of a new object
	appendable bool
	object     *object
	handle     string
	checksums  bool    // the client has sent the whole object's checksums
	checksum   *uint32 // the CRC-32C among them, if any

	finished bool // the client has sent all of the object
	started  bool // pos is valid after the first data or flush
	pos      int64
	pending  [][]byte // received, but not stored yet
}

func (s *Server) bidiWrite(stream grpc.ServerStream) error {
	ctx, end := context.WithCancelCause(stream.Context())
	defer end(nil)
	w := &writeStream{server: s, stream: stream, ctx: ctx, end: end}
	s.mu.Lock()
	s.streams[w] = struct{}{}
	s.mu.Unlock()
	defer w.unregister()

	requests := make(chan message)
	received := make(chan error, 1)
	go func() { received <- receiveAll(ctx, stream, requests) }()
	for {
		select {
		case <-s.idleTimeout():
			return status.Error(s.opts.IdleCode, "the stream was idle")
		case req := <-requests:
			if err := w.handleRequest(req); err != nil {
				return err
			}
		case err := <-received:
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			if !errors.Is(err, io.EOF) {
				return err
			}
			if w.bucket != nil && !w.appendable && !w.finished {
				return status.Error(codes.InvalidArgument, "the stream ends before the object is finished")
			}
			_ = sleep.For(ctx, s.opts.Latency.Close)
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// idleTimeout returns a channel that receives after Options.IdleTimeout, or nil if streams never expire.
func (s *Server) idleTimeout() <-chan time.Time {
	if s.opts.IdleTimeout == 0 {
		return nil
	}
	return time.After(s.opts.IdleTimeout)
}

func receiveAll(ctx context.Context, stream grpc.ServerStream, requests chan<- message) error {
	for {
		req := newMessage("BidiWriteObjectRequest")
		if err := stream.RecvMsg(req.Interface()); err != nil {
			return err
		}
		select {
		case requests <- req:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// unregister ends the stream and schedules the update of the metadata.
func (w *writeStream) unregister() {
	w.server.mu.Lock()
	defer w.server.mu.Unlock()
	delete(w.server.streams, w)
	if o := w.object; o != nil && o.owner == w {
		o.owner = nil
		o.sizeUpdate = time.Now().Add(w.server.opts.SizeLag)
	}
}

func (w *writeStream) handleRequest(req message) error {
	first := w.bucket == nil
	switch {
	case first:
		if err := w.open(req); err != nil {
			return err
		}
	case req.has("write_object_spec") || req.has("append_object_spec"):
		return status.Error(codes.InvalidArgument, "a later message names an object")
	}
	if err := w.receiveChecksums(req, first); err != nil {
		return err
	}
	if err := w.receive(req); err != nil {
		return err
	}
	w.finished = req.bool("finish_write")
	switch {
	case req.bool("finish_write") && w.appendable:
		return w.finalize()
	case req.bool("finish_write"):
		return w.put()
	case req.bool("flush") && w.appendable:
		return w.flush(req.bool("state_lookup"))
	}
	return nil
}

// receiveChecksums receives the checksums of the whole object. The service accepts them once, in the first or in the
// last message.
func (w *writeStream) receiveChecksums(req message, first bool) error {
	switch {
	case !req.has("object_checksums"):
		return nil
	case !first && !req.bool("finish_write"):
		return status.Error(codes.InvalidArgument, "object checksums are neither in the first nor in the last message")
	case w.checksums:
		return status.Error(codes.InvalidArgument, "duplicate object checksums")
	}
	w.checksums = true
	if sums := req.message("object_checksums"); sums.has("crc32c") {
		crc := sums.uint32("crc32c")
		w.checksum = &crc
	}
	return nil
}

// open handles the first message: it creates an appendable object, or takes over an existing one. A non-appendable
// object is created by finish_write.
func (w *writeStream) open(req message) error {
	switch {
	case req.has("write_object_spec"):
		w.spec = req.message("write_object_spec")
		w.appendable = w.spec.bool("appendable")
		resource := w.spec.message("resource")
		if err := w.find(resource.string("bucket"), resource.string("name")); err != nil {
			return err
		}
		if !w.appendable {
			return nil
		}
		_ = sleep.For(w.ctx, w.server.opts.Latency.Create)
		if err := w.server.withFault(w.ctx, Create, resource.string("name"), w.create); err != nil {
			return err
		}
	case req.has("append_object_spec"):
		w.appendable = true
		spec := req.message("append_object_spec")
		if err := w.find(spec.string("bucket"), spec.string("object")); err != nil {
			return err
		}
		if err := w.takeOver(spec); err != nil {
			return err
		}
	default:
		return status.Error(codes.InvalidArgument, "the first message names no object")
	}
	return w.respond(func(resp message) {
		resp.set("resource", w.object.resource())
		if !w.server.opts.NoWriteHandles {
			resp.set("write_handle", newMessage("BidiWriteHandle").set("handle", []byte(w.handle)))
		}
	})
}

func (w *writeStream) find(bucket, name string) (err error) {
	if err := w.server.checkRoutingToken(w.ctx, name); err != nil {
		return err
	}
	w.server.mu.Lock()
	defer w.server.mu.Unlock()
	if w.bucket, err = w.server.find(bucket); err != nil {
		return err
	}
	if w.bucket.zonal != w.appendable {
		return status.Errorf(codes.InvalidArgument, "bucket %q: zonal is %v and the object's appendable %v: must agree",
			w.bucket.name, w.bucket.zonal, w.appendable)
	}
	return nil
}

// respond sends a response; fill is called with mu held.
func (w *writeStream) respond(fill func(resp message)) error {
	resp := newMessage("BidiWriteObjectResponse")
	w.server.mu.Lock()
	fill(resp)
	w.server.mu.Unlock()
	return w.stream.SendMsg(resp.Interface())
}
