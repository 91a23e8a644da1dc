package gcstest

import (
	"errors"
	"hash/crc32"
	"io"
	"strconv"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/walbridge/walbridge/internal/sleep"
)

// maxMessage is the maximum payload of a message in bytes, as in the real service.
const maxMessage = 2 << 20

// bidiRead serves the ranges requested on a stream, one after the other.
func (s *Server) bidiRead(stream grpc.ServerStream) error {
	var spec readSpec
	for first := true; ; first = false {
		req := newMessage("BidiReadObjectRequest")
		if err := stream.RecvMsg(req.Interface()); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if m := req.message("read_object_spec"); first {
			spec = readSpec{m.string("bucket"), m.string("object"), string(m.message("read_handle").bytes("handle"))}
			if err := s.checkRoutingToken(stream.Context(), spec.name); err != nil {
				return err
			}
			if spec.handle == "" {
				s.openStream(stream)
			}
		}
		for _, r := range req.messages("read_ranges") {
			rng, err := s.readRange(stream, spec, r.int("read_offset"), r.int("read_length"))
			if err != nil {
				return err
			}
			err = rng.send(func(data message, off int64, last bool) error {
				at := newMessage("ReadRange").set("read_offset", off).set("read_id", r.int("read_id")).
					set("read_length", int64(len(data.bytes("content"))))
				resp := newMessage("BidiReadObjectResponse").add("object_data_ranges", newMessage("ObjectRangeData").
					set("checksummed_data", data).set("read_range", at).set("range_end", last))
				if first && spec.handle == "" { // A stream that is opened with a handle gets no metadata.
					resp.set("metadata", rng.metadata).
						set("read_handle", newMessage("BidiReadHandle").set("handle", []byte(rng.handle)))
				}
				first = false
				return stream.SendMsg(resp.Interface())
			})
			if err != nil {
				return err
			}
		}
	}
}

// readObject is the older call, for a single range.
func (s *Server) readObject(stream grpc.ServerStream) error {
	req := newMessage("ReadObjectRequest")
	if err := stream.RecvMsg(req.Interface()); err != nil {
		return err
	}
	s.openStream(stream)
	spec := readSpec{bucket: req.string("bucket"), name: req.string("object")}
	rng, err := s.readRange(stream, spec, req.int("read_offset"), req.int("read_limit"))
	if err != nil {
		return err
	}
	first := true
	return rng.send(func(data message, off int64, _ bool) error {
		resp := newMessage("ReadObjectResponse").set("checksummed_data", data)
		if first {
			resp.set("metadata", rng.metadata).set("content_range", newMessage("ContentRange").
				set("start", rng.off).set("end", rng.off+int64(len(rng.data))))
			first = false
		}
		return stream.SendMsg(resp.Interface())
	})
}

// byteRange is a range of an object as it was when the range was requested.
type byteRange struct {
	off      int64
	data     []byte
	metadata message
	handle   string
	fault    error // ends the stream after the first message
}

// readSpec identifies the object of a read stream. handle is optional.
type readSpec struct{ bucket, name, handle string }

// openStream simulates the authorization and the metadata lookup of a stream without a read handle.
func (s *Server) openStream(stream grpc.ServerStream) {
	_ = sleep.For(stream.Context(), s.opts.Latency.Open)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.counts[Open]++
}

// resolve returns the object, which then has a read handle. The caller holds mu.
func (s *Server) resolve(spec readSpec) (*object, error) {
	if _, err := s.find(spec.bucket); err != nil {
		return nil, err
	}
	if o := s.readHandles[spec.handle]; o != nil {
		return o, nil
	}
	if spec.handle != "" { // The real service's response is undocumented.
		return nil, status.Errorf(codes.InvalidArgument, "object %q: invalid read handle", spec.name)
	}
	o, err := s.get(spec.bucket, spec.name)
	if err == nil && s.readHandles[o.readHandle] == nil {
		s.generation++
		o.readHandle = "read-" + strconv.FormatInt(s.generation, 10)
		s.readHandles[o.readHandle] = o
	}
	return o, err
}

// readRange returns the bytes from off. A length of 0 means all of them; a range beyond the end is cut.
func (s *Server) readRange(stream grpc.ServerStream, spec readSpec, off, length int64) (r byteRange, err error) {
	err = s.withFault(stream.Context(), Read, spec.name, func() error {
		o, getErr := s.resolve(spec)
		if getErr != nil {
			return getErr
		}
		if off < 0 || off > o.size || off == o.size && length > 0 {
			return status.Errorf(codes.OutOfRange, "object %q has %d bytes, none at %d", o.name, o.size, off)
		}
		n := o.size - off
		if length > 0 {
			n = min(n, length)
		}
		data := make([]byte, n)
		if off < int64(len(o.data)) {
			data = o.data[off : off+n]
		}
		r = byteRange{off: off, data: data, metadata: o.metadata(), handle: o.readHandle}
		return nil
	})
	_ = sleep.For(stream.Context(), s.opts.Latency.Read.Sample(nil, len(r.data)))
	if r.metadata.Message != nil {
		r.fault, err = err, nil
	}
	return r, err
}

func (r byteRange) send(send func(data message, off int64, last bool) error) error {
	for done := 0; ; {
		part := r.data[done:min(done+maxMessage, len(r.data))]
		data := newMessage("ChecksummedData").set("content", part).set("crc32c", crc32.Checksum(part, castagnoli))
		off := r.off + int64(done)
		done += len(part)
		if err := send(data, off, done == len(r.data)); err != nil {
			return err
		}
		if r.fault != nil || done == len(r.data) {
			return r.fault
		}
	}
}
