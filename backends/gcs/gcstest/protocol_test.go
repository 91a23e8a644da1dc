package gcstest

import (
	"context"
	"hash/crc32"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
)

// client sends gRPC messages without the SDK, so that tests can violate the protocol.
type client struct {
	t      *testing.T
	server *Server
	ctx    context.Context
	conn   *grpc.ClientConn
	stream grpc.ClientStream
}

func newClient(t *testing.T, o Options) *client {
	o.Zonal, o.Regional = []string{"zonal"}, []string{"regional"}
	s, err := Start(o)
	require.NoError(t, err)
	t.Cleanup(s.Stop)
	conn, err := grpc.NewClient(s.Address(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	t.Cleanup(cancel)
	return &client{t: t, server: s, ctx: ctx, conn: conn}
}

// open opens a write stream.
func (c *client) open() *client {
	desc := &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}
	stream, err := c.conn.NewStream(c.ctx, desc, "/google.storage.v2.Storage/BidiWriteObject")
	require.NoError(c.t, err)
	opened := *c
	opened.stream = stream
	return &opened
}

func (c *client) send(m message) {
	c.t.Helper()
	require.NoError(c.t, c.stream.SendMsg(m.Interface()))
}

func (c *client) receive() message {
	c.t.Helper()
	m := newMessage("BidiWriteObjectResponse")
	require.NoError(c.t, c.stream.RecvMsg(m.Interface()))
	return m
}

// wantEnd checks that the next thing to come is the stream's end, with this code.
func (c *client) wantEnd(code codes.Code) {
	c.t.Helper()
	err := c.stream.RecvMsg(newMessage("BidiWriteObjectResponse").Interface())
	require.Equal(c.t, code, status.Code(err), err)
}

func spec(bucket string, appendable bool) message {
	return newMessage("BidiWriteObjectRequest").set("write_object_spec", newMessage("WriteObjectSpec").
		set("resource", newMessage("Object").set("bucket", "projects/_/buckets/"+bucket).set("name", "a")).
		set("if_generation_match", int64(0)).set("appendable", appendable))
}

func data(m message, off int64, p string, flush bool) message {
	return m.set("write_offset", off).set("flush", flush).set("state_lookup", flush).
		set("checksummed_data", newMessage("ChecksummedData").set("content", []byte(p)).
			set("crc32c", crc32.Checksum([]byte(p), castagnoli)))
}

func request() message { return newMessage("BidiWriteObjectRequest") }

// create opens an object and appends "abc" to it.
func (c *client) create() (*client, message) {
	c.t.Helper()
	w := c.open()
	w.send(data(spec("zonal", true), 0, "abc", true))
	made := w.receive()
	require.EqualValues(c.t, 3, w.receive().int("persisted_size"))
	return w, made
}

func takeover(made message, handle bool) message {
	s := newMessage("AppendObjectSpec").set("bucket", "projects/_/buckets/zonal").set("object", "a").
		set("generation", made.message("resource").int("generation"))
	if handle {
		s.set("write_handle", made.message("write_handle"))
	}
	return request().set("append_object_spec", s)
}

func TestOffsets(t *testing.T) {
	for _, off := range []int64{4, 0} { // a gap, and a repetition
		w, _ := newClient(t, Options{}).create()
		w.send(data(request(), off, "x", true))
		w.wantEnd(codes.OutOfRange)
	}
}

func TestChecksums(t *testing.T) {
	w, _ := newClient(t, Options{}).create()
	m := data(request(), 3, "x", true)
	m.message("checksummed_data").set("crc32c", uint32(1))
	w.send(m)
	w.wantEnd(codes.InvalidArgument)
}

// The checksums of the whole object come once, with the first message or with the last.
func TestObjectChecksums(t *testing.T) {
	sums := newMessage("ObjectChecksums").set("crc32c", crc32.Checksum([]byte("abc"), castagnoli))
	for name, c := range map[string]struct {
		with []int // the messages that have them, of three
		want codes.Code
	}{
		"first": {[]int{0}, codes.OK}, "last": {[]int{2}, codes.OK}, "never": {nil, codes.OK},
		"between": {[]int{1}, codes.InvalidArgument}, "twice": {[]int{0, 2}, codes.InvalidArgument},
	} {
		t.Run(name, func(t *testing.T) {
			w := newClient(t, Options{}).open()
			messages := []message{
				data(spec("regional", false), 0, "ab", false), data(request(), 2, "c", false),
				request().set("write_offset", int64(3)).set("finish_write", true),
			}
			for _, i := range c.with {
				messages[i].set("object_checksums", sums)
			}
			for _, m := range messages {
				if w.stream.SendMsg(m.Interface()) != nil {
					break // The server has already rejected the stream.
				}
			}
			if c.want != codes.OK {
				w.wantEnd(c.want)
			} else {
				require.EqualValues(t, 3, w.receive().message("resource").int("size"))
			}
		})
	}
}

// A non-appendable object is created only by finish_write.
func TestUnfinished(t *testing.T) {
	w := newClient(t, Options{}).open()
	w.send(data(spec("regional", false), 0, "abc", false))
	require.NoError(t, w.stream.CloseSend())
	w.wantEnd(codes.InvalidArgument)
}

// A reconnecting writer may resend stored bytes if they are identical.
func TestResend(t *testing.T) {
	for name, c := range map[string]struct {
		p    string
		want codes.Code
	}{"same": {"abcde", codes.OK}, "other": {"abXde", codes.InvalidArgument}} {
		t.Run(name, func(t *testing.T) {
			w, made := newClient(t, Options{}).create()
			again := w.open()
			again.send(data(takeover(made, true), 0, c.p, true))
			require.EqualValues(t, 3, again.receive().message("resource").int("size"))
			if c.want != codes.OK {
				again.wantEnd(c.want)
			} else {
				require.EqualValues(t, 5, again.receive().int("persisted_size"))
			}
		})
	}
}

// A stream with the write handle resumes the writer; one without it fences the writer permanently.
func TestFencing(t *testing.T) {
	w, made := newClient(t, Options{FencedCode: codes.FailedPrecondition}).create()
	other := w.open()
	other.send(takeover(made, false))
	other.receive()
	w.wantEnd(codes.FailedPrecondition)
	again := w.open()
	again.send(takeover(made, true))
	again.wantEnd(codes.FailedPrecondition)
	other.send(data(request(), 3, "x", true))
	require.EqualValues(t, 4, other.receive().int("persisted_size"))
}

func TestFinalized(t *testing.T) {
	w, made := newClient(t, Options{}).create()
	w.send(request().set("write_offset", int64(3)).set("finish_write", true))
	w.receive()
	w.send(data(request(), 3, "x", true))
	w.wantEnd(codes.FailedPrecondition)
	again := w.open()
	again.send(takeover(made, false))
	again.wantEnd(codes.FailedPrecondition)
}

// A bucket rejects the wrong object kind and duplicate names.
func TestBuckets(t *testing.T) {
	c := newClient(t, Options{})
	for bucket, appendable := range map[string]bool{"zonal": false, "regional": true} {
		w := c.open()
		w.send(spec(bucket, appendable))
		w.wantEnd(codes.InvalidArgument)
	}
	c.create()
	w := c.open()
	w.send(spec("zonal", true))
	w.wantEnd(codes.FailedPrecondition)
	w = c.open()
	w.send(spec("missing", true))
	w.wantEnd(codes.NotFound)
}

// A client that was redirected has to reconnect with the token.
func TestRedirect(t *testing.T) {
	c := newClient(t, Options{})
	c.server.Inject(Create, Fault{Redirect: true})
	w := c.open()
	w.send(spec("zonal", true))
	w.wantEnd(codes.Aborted)
	w = c.open()
	w.send(spec("zonal", true))
	w.wantEnd(codes.InvalidArgument)
}
