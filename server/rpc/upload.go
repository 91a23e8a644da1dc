package rpc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/grpc-ecosystem/go-grpc-middleware/v2/interceptors/logging"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/format/frame"
)

type copyStream = grpc.ClientStreamingServer[walbridgev1.CopyLogSegmentDataRequest,
	walbridgev1.CopyLogSegmentDataResponse]

// CopyLogSegmentData responds once the upload is stored: in a quorum of buckets for the backup, or in one for the relay.
func (s *Service) CopyLogSegmentData(stream copyStream) error {
	ctx, cancel := s.withUploadTimeout(stream.Context())
	defer cancel()
	ctx, evict := context.WithCancelCause(ctx)
	defer evict(nil)
	response, err := s.handleUpload(ctx, stream, evict)
	if err != nil {
		s.uploadsFailed.Add(1)
		return toStatus(err)
	}
	return stream.SendAndClose(response)
}

// withUploadTimeout applies CopyTimeout, but expires shortly before the caller's deadline so that the caller still
// receives the cause, such as a failed bucket.
func (s *Service) withUploadTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	timeout := s.opts.CopyTimeout
	if deadline, ok := ctx.Deadline(); ok {
		const maxMargin = 500 * time.Millisecond
		remaining := time.Until(deadline)
		timeout = min(timeout, remaining-min(remaining/10, maxMargin))
	}
	return context.WithTimeout(ctx, timeout)
}

func (s *Service) handleUpload(
	ctx context.Context, stream copyStream, evict func(error),
) (*walbridgev1.CopyLogSegmentDataResponse, error) {
	in := make(chan upload, 1)
	// Recv honors only the client's deadline, so it runs on a goroutine that ends with the stream.
	go func() { in <- s.receive(stream, evict) }()
	var r upload
	select {
	case r = <-in:
	case <-ctx.Done():
		go func() { s.inflight.release((<-in).reserved) }()
		return nil, fmt.Errorf("receive upload: %w", context.Cause(ctx))
	}
	defer s.inflight.release(r.reserved)
	if r.err != nil {
		return nil, r.err
	}
	s.inflight.markReceived(r.reserved)
	if r.durability == walbridgev1.Durability_DURABILITY_RELAY {
		defer r.free()
		return s.writeRelayed(r)
	}
	result, err := r.store.Copier.Copy(ctx, r.sections, r.waited)
	if err != nil {
		return nil, err
	}
	// The frame has its own copy of the bytes. After an error a writer may still read them, so then they are left to
	// the garbage collector.
	r.free()
	extent, err := result.Extent.AppendBinary(nil)
	if err != nil {
		return nil, err
	}
	s.trace(ctx, result.Extent, len(r.sections))
	response := &walbridgev1.CopyLogSegmentDataResponse{CombinedSegmentId: r.id, Extent: extent}
	for _, l := range result.Entries {
		response.Entries = append(response.Entries, &walbridgev1.EntryLocation{Position: l.Position, Length: l.Length})
	}
	return response, nil
}

// trace adds the upload's object and position to its span and to its line of the debug log.
func (s *Service) trace(ctx context.Context, x frame.Extent, entries int) {
	span := trace.SpanFromContext(ctx)
	debug := s.opts.Logger.Enabled(ctx, slog.LevelDebug)
	if !span.IsRecording() && !debug {
		return
	}
	object := x.Object.Name(s.Identity().ClusterID)
	span.SetAttributes(attribute.String("walbridge.object", object), attribute.Int64("walbridge.position", x.Position),
		attribute.Int("walbridge.entries", entries))
	if debug {
		logging.AddFields(ctx, logging.Fields{"object", object, "position", x.Position, "entries", entries})
	}
}

// upload is a received request or a receive error. The reservation must be released in both cases.
type upload struct {
	store      *Store
	id         []byte
	durability walbridgev1.Durability
	readers    []*walbridgev1.Readers
	sections   []frame.Section
	waited     time.Duration   // time spent at the broker
	chunks     mem.BufferSlice // buffers of the sections
	reserved   *reservation
	err        error
}

// free recycles the buffers of the sections.
func (u upload) free() {
	u.chunks.Free()
}

func (s *Service) receive(stream copyStream, evict func(error)) (r upload) {
	w, err := receiveNext(stream)
	if err != nil {
		r.err = err
		return r
	}
	first, err := w.message()
	if err != nil {
		r.err = err
		return r
	}
	header := first.GetHeader()
	size, err := s.checkHeader(header)
	if err != nil {
		r.err = err
		return r
	}
	if r.store = s.store.Load(); r.store == nil {
		r.err = fmt.Errorf("%w for %s", errNotReady, *s.waitingFor.Load())
		return r
	}
	r.reserved = s.inflight.reserve(connectionOf(stream.Context()), size, evict)
	if r.reserved == nil {
		r.err = fmt.Errorf("%w: %d of %d bytes in use, the upload has %d",
			errFull, s.inflight.used(), s.inflight.max, size)
		return r
	}
	r.id = header.GetCombinedSegmentId()
	r.durability = header.GetDurability()
	r.readers = header.GetReaders()
	r.waited = time.Duration(header.GetWaitedMs()) * time.Millisecond
	a := newAssembler(header.GetEntries())
	for {
		w, err := receiveNext(stream)
		if err != nil {
			r.err = err
			return r
		}
		if pieces, ok := w.chunk(); ok {
			r.chunks = append(r.chunks, w.data...)
			for _, p := range pieces {
				if r.err = a.add(p); r.err != nil {
					return r
				}
			}
			continue
		}
		m, err := w.message()
		if err != nil {
			r.err = err
			return r
		}
		if m.GetTrailer() == nil {
			r.err = fmt.Errorf("%w: expected a chunk or the trailer", errInvalid)
			return r
		}
		r.sections, r.err = a.finish(m.GetTrailer().GetCrc32C())
		return r
	}
}

// receiveNext returns the next request.
func receiveNext(stream copyStream) (*rawRequest, error) {
	var w rawRequest
	if err := stream.RecvMsg(&w); err != nil {
		if errors.Is(err, io.EOF) {
			return nil, fmt.Errorf("%w: the stream ended before its trailer", errInvalid)
		}
		return nil, err
	}
	return &w, nil
}

// checkHeader validates the header and returns the size of the upload.
func (s *Service) checkHeader(h *walbridgev1.CopyHeader) (size int64, err error) {
	if h == nil {
		return 0, fmt.Errorf("%w: an upload must start with a header", errInvalid)
	}
	if err := s.checkIdentity("upload", h.GetClusterId(), h.GetBrokerId()); err != nil {
		return 0, err
	}
	if err := checkDurability(h); err != nil {
		return 0, err
	}
	switch {
	case len(h.GetCombinedSegmentId()) != 16:
		return 0, fmt.Errorf("%w: combined_segment_id has %d bytes, want 16", errInvalid, len(h.GetCombinedSegmentId()))
	case len(h.GetEntries()) == 0:
		return 0, fmt.Errorf("%w: an upload needs at least one entry", errInvalid)
	}
	for i, e := range h.GetEntries() {
		if err := frame.Validate(e); err != nil {
			return 0, fmt.Errorf("%w: entry %d: %w", errInvalid, i, err)
		}
		if e.GetReplicated() != h.GetEntries()[0].GetReplicated() {
			return 0, fmt.Errorf("%w: an upload must not mix replicated and RF=1 entries", errInvalid)
		}
		size += int64(e.GetLength())
	}
	if size > s.opts.MaxCopyBytes {
		return 0, fmt.Errorf("%w: the upload has %d bytes, at most %d are allowed", errInvalid, size, s.opts.MaxCopyBytes)
	}
	return size, nil
}

// checkDurability rejects a header that does not state its durability class, or whose readers contradict the class.
func checkDurability(h *walbridgev1.CopyHeader) error {
	var wantReaders int
	switch h.GetDurability() {
	case walbridgev1.Durability_DURABILITY_BACKUP:
	case walbridgev1.Durability_DURABILITY_RELAY:
		wantReaders = len(h.GetEntries())
	default:
		return fmt.Errorf("%w: durability is %v, want DURABILITY_BACKUP or DURABILITY_RELAY", errInvalid, h.GetDurability())
	}
	if len(h.GetReaders()) != wantReaders {
		return fmt.Errorf("%w: %d lists of readers, want %d for %d entries with %v",
			errInvalid, len(h.GetReaders()), wantReaders, len(h.GetEntries()), h.GetDurability())
	}
	return nil
}
