// Package s3 stores objects in Amazon S3: S3 Express One Zone (a directory bucket, whose name ends in --<zone
// id>--x-s3), plain S3, or an S3-compatible server.
//
// An object is written with a single PUT that has If-None-Match and the caller's CRC-32C, which the store verifies;
// Create is a no-op. S3 Express supports appends, but an append takes as long as a PUT, and other servers ignore its
// header and overwrite the object. So there is one Append per object.
//
// Retries. An operation is retried with the same name and content until ctx is done; the SDK's own retries are
// disabled. If the object already exists, a stamp in its metadata identifies an earlier attempt whose response was
// lost.
//
// Pre-warming. S3 has no writer to open in advance. Instead, background tasks keep credentials, the directory bucket's
// session and connections ready. Create waits for the credentials, so the writer pool shows whether the bucket is
// writable.
//
// Other servers must support conditional writes and CRC-32C. Diagnose checks that.
package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"path"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/internal/objstore"
)

// maxAppend, in bytes, keeps an Append within one request and one deadline. S3 itself allows 5 GiB.
const maxAppend = 1 << 30

const openTimeout = 10 * time.Second

// Options configure a Bucket. Only Bucket is required.
type Options struct {
	// Bucket is the bucket's name.
	Bucket string
	// Prefix is the directory in the bucket for all objects; "" is the bucket itself.
	Prefix string

	// Region is the bucket's region. Default: that of the environment or the profile.
	Region string
	// Endpoint is the URL of an S3-compatible server. Requests use path style, <endpoint>/<bucket>/<key>, except that
	// the SDK addresses a directory bucket as a subdomain if the endpoint is a host name.
	Endpoint string
	// Profile is the profile of the shared configuration files. Default: that of the environment.
	Profile string
	// RoleARN is a role to assume with these credentials, and ExternalID the id that its trust policy may require.
	RoleARN, ExternalID string

	// KMSKey is the KMS key to encrypt objects with. Default: the bucket's setting.
	KMSKey string
	// Metadata is stored with every object, such as the cluster and the broker that wrote it.
	Metadata map[string]string

	// WarmConnections is the number of idle connections to keep open. Default 4; negative: none.
	WarmConnections int
	// Logger logs the identity once, and credential refresh failures. Default: no log.
	Logger *slog.Logger

	// dial replaces the TCP dialer in tests, which use an in-memory network under synctest.
	dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// Bucket is a bucket, or a directory in one, see Open.
type Bucket struct {
	options  Options
	express  bool
	client   *s3.Client
	endpoint endpoint
	http     *http.Client
	clock    *clock
	config   aws.Config
	// credentials sign object requests. base creates sessions; it may be the same.
	credentials, base *refresher

	stop       context.CancelFunc
	background sync.WaitGroup
}

// Open checks that the bucket is reachable with the credentials. Until Close it keeps the credentials, the session of a
// directory bucket, and connections ready. It fails when ctx is done, or after 10 seconds.
func Open(ctx context.Context, o Options) (*Bucket, error) {
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	b, err := newBucket(ctx, o)
	if err != nil {
		return nil, fmt.Errorf("s3: open %s: %w", o.Bucket, err)
	}
	if err := b.check(ctx); err != nil {
		return nil, errors.Join(err, b.Close())
	}
	return b, nil
}

// check waits for the credentials, logs the identity, and checks that the bucket exists.
func (b *Bucket) check(ctx context.Context) error {
	id, err := b.base.Retrieve(ctx)
	if err != nil {
		return b.wrapError("find the credentials for", "", err)
	}
	b.options.Logger.Info("bucket credentials resolved", "bucket", b.options.Bucket, "access_key", id.AccessKeyID,
		"account", id.AccountID, "source", id.Source, "role", b.options.RoleARN, "express", b.express)
	err = b.do(ctx, func(ctx context.Context) (err error) {
		_, err = b.client.HeadBucket(ctx, &s3.HeadBucketInput{Bucket: &b.options.Bucket})
		if status(err) == http.StatusNotFound {
			return errNoBucket // not ErrNotFound, which is about objects
		}
		return err
	})
	if err != nil {
		return b.wrapError("reach", "", err)
	}
	return nil
}

var errNoBucket = errors.New("no such bucket in this region, or these credentials cannot see it")

// Create implements backends.Bucket. Append creates the object and may return ErrExists.
func (b *Bucket) Create(ctx context.Context, name string) (backends.Writer, error) {
	err := cmp.Or(backends.CheckName(name), ctx.Err())
	if err == nil {
		_, err = b.credentials.Retrieve(ctx)
	}
	if err != nil {
		return nil, b.wrapError("create", name, err)
	}
	return &objstore.Writer{
		Caps:          b.Caps(),
		StoreVerifies: true,
		Store: func(ctx context.Context, p []byte, crc uint32, _ int64) error {
			return b.put(ctx, b.key(name), p, crc)
		},
		WrapError: func(_ context.Context, err error) error { return b.wrapError("append", name, err) },
	}, nil
}

// Caps implements backends.Bucket.
func (b *Bucket) Caps() backends.Caps { return backends.Caps{Appends: 1, MaxAppend: maxAppend} }

// Close implements backends.Bucket. It ends the background tasks and closes idle connections.
func (b *Bucket) Close() error {
	b.stop()
	b.background.Wait()
	b.http.CloseIdleConnections()
	return nil
}

// key returns the key for an object's name.
func (b *Bucket) key(name string) string { return path.Join(b.options.Prefix, name) }
