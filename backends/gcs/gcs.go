// Package gcs stores objects in a Google Cloud Storage bucket: a zonal one (Rapid Storage), or an ordinary regional one.
//
// Objects in a zonal bucket support appends. Creating and finalizing an object is slow (40 ms each); flushing to an
// open one is fast (1 ms). So Create creates the object and waits for it, which a pool of writers does ahead of time.
// Append writes, flushes, and checks that the service has exactly the expected bytes. Objects are never finalized. An
// object is readable as soon as Append returns; its size and checksum in listings may lag.
//
// A regional bucket does not support appends. Create is a no-op, there are no empty objects, and the one Append writes
// the object if its name is free. It takes as long as creating and finalizing.
//
// Durability is that of the bucket: one zone, or a region.
//
// Retries. If a stream breaks, the SDK reopens it and sends unconfirmed bytes again, a few times within milliseconds.
// After any other error the Writer is unusable, and its caller uses another one. If the service does not respond, calls wait
// until ctx is done, so every call needs a deadline. The SDK must not retry when throttled. It also must not repeat the
// write of a whole object: it would find its own first attempt and report that the name is in use.
package gcs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync"

	"cloud.google.com/go/storage"
	"golang.org/x/sync/semaphore"
	"google.golang.org/api/option"
	"google.golang.org/grpc"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/internal/objstore"
)

// Mode is how objects are written.
type Mode string

// The modes.
const (
	// Zonal objects support appends and are never finalized. This needs a zonal bucket.
	Zonal Mode = "zonal"
	// Regional objects are written in one request.
	Regional Mode = "regional"
)

// maxReads is the maximum number of concurrent calls other than those of Writers.
const maxReads = 256

// Options configure a Bucket. The zero value of a field is its default.
type Options struct {
	// Bucket is the bucket's name. Required.
	Bucket string
	// Prefix is the directory in the bucket for all objects. Default: the bucket itself. Nothing else is read, listed
	// or deleted.
	Prefix string
	// Mode is the expected kind of the bucket; Open fails if it is another. Default: any.
	Mode Mode
	// KeepUnfinalized makes Delete fail if the service refuses to delete an object that is not finalized. By default
	// Delete finalizes such an object first, which takes two more calls.
	KeepUnfinalized bool

	// MaxWriters is the maximum number of open Writers: at the limit, Create waits for a Close. It also determines the
	// number of connections for writers. Default 512.
	MaxWriters int

	// Logger logs the identity when the bucket is opened. Default: no log.
	Logger *slog.Logger
	// ClientOptions are added to the SDK's own. If there are any, the credentials file is not reloaded.
	ClientOptions []option.ClientOption

	// transport connects to a fake in tests, without replacing the credentials.
	transport []option.ClientOption
}

func (o Options) withDefaults() (Options, error) {
	o.MaxWriters = cmp.Or(o.MaxWriters, 512)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	switch {
	case o.Bucket == "":
		return o, errors.New("no bucket name")
	case o.Mode != "" && o.Mode != Zonal && o.Mode != Regional:
		return o, fmt.Errorf("mode %q: must be %s or %s", o.Mode, Zonal, Regional)
	case o.MaxWriters < 0:
		return o, errors.New("MaxWriters is negative")
	}
	return o, backends.CheckDir(o.Prefix)
}

// Bucket is a bucket, or a directory in one, see Open.
type Bucket struct {
	opts  Options
	zonal bool
	rules Rules

	// Writers hold their streams for minutes, and a connection blocks when it has too many. So writers have their own
	// connections.
	writeClient, readClient *storage.Client
	writes, reads           *storage.BucketHandle
	writers, calls          *semaphore.Weighted
	handles                 handleCache

	stop       context.CancelFunc // nil without a credentials file
	background sync.WaitGroup
}

// Open detects the bucket's kind. It needs the permission storage.buckets.get, and create, get, list and delete on
// objects. Until Close, it reloads the credentials file when it changes.
func Open(ctx context.Context, o Options) (*Bucket, error) {
	b, err := open(ctx, o)
	if err != nil {
		return nil, fmt.Errorf("gcs: open bucket %s: %w", o.Bucket, err)
	}
	return b, nil
}

func newBucket(o Options) *Bucket {
	return &Bucket{opts: o, writers: semaphore.NewWeighted(int64(o.MaxWriters)), calls: semaphore.NewWeighted(maxReads)}
}

func open(ctx context.Context, o Options) (_ *Bucket, err error) {
	o, err = o.withDefaults()
	if err != nil {
		return nil, err
	}
	b := newBucket(o)
	defer func() {
		if err != nil {
			err = errors.Join(err, b.Close())
		}
	}()
	credentials, err := b.watchCredentials()
	if err != nil {
		return nil, err
	}
	common := slices.Concat(credentials, o.transport, o.ClientOptions)
	if b.writeClient, err = newClient(ctx, common, o.MaxWriters, storage.WithAppendableUploads()); err != nil {
		return nil, err
	}
	b.writes = b.writeClient.Bucket(o.Bucket)
	attrs, err := b.writes.Attrs(ctx)
	if err != nil {
		return nil, classify(ctx, err)
	}
	if b.zonal, err = zonal(attrs, o.Mode); err != nil {
		return nil, err
	}
	b.rules = rulesOf(attrs, o.Prefix)
	readOptions := []option.ClientOption{option.WithGRPCDialOption(grpc.WithChainStreamInterceptor(interceptRead))}
	if b.zonal {
		readOptions = append(readOptions, storage.WithGRPCBidiReads())
	}
	if b.readClient, err = newClient(ctx, common, maxReads, readOptions...); err != nil {
		return nil, err
	}
	b.reads = b.readClient.Bucket(o.Bucket)
	who := identity{name: "the caller's", source: "client options"}
	if len(o.ClientOptions) == 0 {
		who = whoami(ctx)
	}
	o.Logger.Info("bucket opened", "bucket", o.Bucket, "zonal", b.zonal, "location", attrs.Location,
		"class", attrs.StorageClass, "identity", who.name, "credentials", who.source)
	return b, nil
}

// zonal reports whether the bucket is zonal, or returns an error if it is not of the wanted kind.
func zonal(attrs *storage.BucketAttrs, want Mode) (bool, error) {
	is := attrs.LocationType == "zone" || attrs.StorageClass == "RAPID"
	if want == Zonal && !is || want == Regional && is {
		return false, fmt.Errorf("mode=%s: the bucket is in %s (location type %s) and of class %s; "+
			"use mode=zonal for zonal RAPID buckets and mode=regional for all others",
			want, attrs.Location, attrs.LocationType, attrs.StorageClass)
	}
	return is, nil
}

// Caps implements backends.Bucket.
func (b *Bucket) Caps() backends.Caps {
	if b.zonal {
		return backends.Caps{Appends: math.MaxInt, MaxAppend: maxAppend}
	}
	return backends.Caps{Appends: 1, MaxAppend: maxAppend}
}

// maxAppend, in bytes, keeps an Append within one deadline.
const maxAppend = 1 << 30

// Close implements backends.Bucket.
func (b *Bucket) Close() error {
	if b.stop != nil {
		b.stop()
	}
	b.background.Wait()
	var errs []error
	for _, c := range []*storage.Client{b.writeClient, b.readClient} {
		if c != nil {
			errs = append(errs, c.Close())
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("gcs: close bucket %s: %w", b.opts.Bucket, err)
	}
	return nil
}

// object returns the object's full name in the bucket.
func (b *Bucket) object(name string) string { return objstore.DirPrefix(b.opts.Prefix, "") + name }
