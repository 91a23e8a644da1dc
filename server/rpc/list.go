package rpc

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"

	"google.golang.org/grpc"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/format/frame"
)

// listReaders is the number of objects that a listing reads at once. Each reader holds one index in memory.
const listReaders = 8

type listStream = grpc.ServerStreamingServer[walbridgev1.ListFramesResponse]

// ListFrames streams the index of every stored frame in object name order. It lists one window at a time,
// which bounds memory and lets a client resume with start_at.
func (s *Service) ListFrames(r *walbridgev1.ListFramesRequest, stream listStream) error {
	root := catalog.Root(s.Identity().ClusterID, r.BrokerId)
	visit := func(dir catalog.Dir) error {
		if isEntirelyBefore(dir.Path, r.GetStartAt()) {
			return fs.SkipDir
		}
		if dir.Level == catalog.WindowLevel {
			return s.listWindow(dir.Path, r, stream)
		}
		return nil
	}
	return toStatus(catalog.Walk(stream.Context(), s.broker.Bucket, root, visit))
}

// isEntirelyBefore reports whether every name in the directory dir sorts before name.
func isEntirelyBefore(dir, name string) bool {
	prefix := dir + "/"
	return prefix < name && !strings.HasPrefix(name, prefix)
}

// listWindow streams one window. Listings are serialized across all clients so that they do not slow down uploads.
func (s *Service) listWindow(dir string, r *walbridgev1.ListFramesRequest, stream listStream) error {
	if err := acquire(stream.Context(), s.listSlots); err != nil {
		return err
	}
	defer func() { <-s.listSlots }()
	w, err := catalog.ListWindow(stream.Context(), s.broker.Bucket, dir)
	if err != nil {
		return fmt.Errorf("list %s: %w", dir, err)
	}
	objects := slices.DeleteFunc(w.Objects, func(o backends.Object) bool { return o.Name < r.GetStartAt() })

	// Each object has a reader, which waits with one response until the earlier objects have been sent.
	ctx, cancel := context.WithCancel(stream.Context())
	var readers sync.WaitGroup
	defer readers.Wait()
	defer cancel()
	var listings []*objectListing
	for i := range objects {
		for len(listings) < min(i+listReaders, len(objects)) {
			object, listing := objects[len(listings)], &objectListing{responses: make(chan *walbridgev1.ListFramesResponse)}
			listings = append(listings, listing)
			readers.Go(func() {
				defer close(listing.responses)
				listing.err = s.listObject(ctx, object, r.GetTopic(), func(response *walbridgev1.ListFramesResponse) error {
					return listing.put(ctx, response)
				})
			})
		}
		if err := listings[i].sendTo(stream); err != nil {
			return err
		}
	}
	return nil
}

// objectListing passes the responses for one object from its reader to the stream.
type objectListing struct {
	responses chan *walbridgev1.ListFramesResponse
	// err is valid once responses is closed.
	err error
}

func (l *objectListing) put(ctx context.Context, response *walbridgev1.ListFramesResponse) error {
	select {
	case l.responses <- response:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (l *objectListing) sendTo(stream listStream) error {
	for response := range l.responses {
		if err := stream.Send(response); err != nil {
			return err
		}
	}
	return l.err
}

// listObject streams the indexes of an object's frames. If topic is not empty, it skips frames without that topic. A
// corrupt object is reported in a response, and does not end the listing.
func (s *Service) listObject(ctx context.Context, object backends.Object, topic string, send func(*walbridgev1.ListFramesResponse) error) error {
	_, id, _ := frame.ParseName(object.Name) // ListWindow returns only valid names.
	for f, err := range catalog.Frames(ctx, s.broker.Bucket, object, frame.IndexOnly) {
		switch {
		case errors.Is(err, backends.ErrNotFound):
			return nil // Deleted since it was listed.
		case errors.Is(err, backends.ErrChecksum):
			return send(&walbridgev1.ListFramesResponse{Object: object.Name, Error: err.Error()})
		case err != nil:
			return fmt.Errorf("read %s: %w", object.Name, err)
		}
		hasTopic := func(e *framev1.Entry) bool { return e.GetTopic() == topic }
		if topic != "" && !slices.ContainsFunc(f.Index.GetEntries(), hasTopic) {
			continue
		}
		response := &walbridgev1.ListFramesResponse{Object: object.Name, Index: f.Index}
		if !id.Window().IsMerged() {
			response.Location, err = f.Extent(id, f.Position).AppendBinary(nil)
			if err != nil {
				return err
			}
		}
		if err := send(response); err != nil {
			return err
		}
	}
	return nil
}
