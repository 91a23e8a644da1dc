// Package azure stores objects in an Azure Storage container. Use a premium block blob account: other account types
// need tens of milliseconds per request.
//
// Objects are append blobs. Create creates the blob, which a pool of writers does ahead of time. Append sends one block, on
// the condition that the blob has the expected size. A block is therefore never duplicated, and of two appends at the
// same position only one succeeds.
//
// Durability is that of the account: locally redundant (LRS) or across zones (ZRS).
package azure

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"path"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/service"

	"github.com/walbridge/walbridge/backends"
)

const openTimeout = 10 * time.Second

// Caps are the limits of an append blob. Since API version 2022-11-02 a block may have 100 MB (source: the azblob
// changelog; some Microsoft pages still list 4 MiB).
var Caps = backends.Caps{Appends: 50_000, MaxAppend: 100_000_000}

// Options configure a Bucket. Account and Container are required.
type Options struct {
	// Account is the name of the storage account.
	Account string
	// Container is the name of the container in the account.
	Container string
	// Prefix is the directory in the container for all objects; "" is the container itself.
	Prefix string
	// Endpoint is the URL of the account's blob service. Default: https://<account>.blob.core.windows.net.
	Endpoint string
	// Logger logs the identity once, and token refresh failures. Default: no log.
	Logger *slog.Logger
}

// Bucket is a container, or a directory in one, see Open.
type Bucket struct {
	options Options
	service *service.Client
	client  *container.Client
	http    *http.Client
	tokens  *tokenRefresher // nil with an account key
}

// Open checks that the container is reachable with the credentials, and refreshes the access token in the background
// until Close. It fails when ctx is done, or after 10 seconds.
func Open(ctx context.Context, o Options) (*Bucket, error) {
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	b := &Bucket{options: o, http: newHTTPClient()}
	if err := b.open(ctx); err != nil {
		return nil, errors.Join(b.wrapError("open", "", err), b.Close())
	}
	return b, nil
}

// open validates the options, creates the clients, and reads the container's properties to test them.
func (b *Bucket) open(ctx context.Context) error {
	if err := b.options.validate(); err != nil {
		return err
	}
	if err := b.connect(ctx); err != nil {
		return err
	}
	return do(ctx, func(ctx context.Context) error {
		_, err := b.client.GetProperties(ctx, nil)
		return err
	})
}

// Seal implements backends.Bucket. This store cannot seal.
func (b *Bucket) Seal(context.Context, string) error { return nil }

// Caps implements backends.Bucket.
func (b *Bucket) Caps() backends.Caps { return Caps }

// Close implements backends.Bucket.
func (b *Bucket) Close() error {
	if b.tokens != nil {
		b.tokens.close()
	}
	b.http.CloseIdleConnections()
	return nil
}

// blob returns the name of an object's blob.
func (b *Bucket) blob(name string) string { return path.Join(b.options.Prefix, name) }
