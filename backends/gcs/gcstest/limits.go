package gcstest

import (
	"cmp"
	"path"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// The service's limits, from https://cloud.google.com/storage/quotas and https://cloud.google.com/storage/docs/folders-overview.
// The limits on a bucket's request rates are soft, so tests inject them as faults.
const (
	// maxFlatName is the maximum length of a name in a regional bucket, in bytes.
	maxFlatName = 1024
	// maxNamePart is the maximum length of a name's folders, and of the rest of the name, in a zonal bucket.
	maxNamePart = 512
	// maxFolderDepth is the maximum number of nested folders in a zonal bucket.
	maxFolderDepth = 50
	defaultQuota   = 1e12
	// minCreateInterval is the minimum time between the creations of two objects with the same name.
	minCreateInterval = time.Second
)

// minPingInterval is the shortest interval of keepalive pings that the Server accepts. The service's limit is undocumented,
// but the SDK recommends 30 s.
const minPingInterval = 20 * time.Second

// checkName fails if the service would reject the name of a new object.
func (b *bucket) checkName(name string) error {
	folders, base := path.Split(name)
	switch {
	case !b.zonal && len(name) > maxFlatName:
		return status.Errorf(codes.InvalidArgument, "the name has %d bytes, at most %d", len(name), maxFlatName)
	case b.zonal && max(len(folders), len(base)) > maxNamePart:
		return status.Errorf(codes.InvalidArgument, "the folders or the base name exceed %d bytes", maxNamePart)
	case b.zonal && strings.Count(name, "/") > maxFolderDepth:
		return status.Errorf(codes.InvalidArgument, "more than %d nested folders", maxFolderDepth)
	}
	return nil
}

// admitCreate counts the creation of an object, or fails if its name was created too recently. The caller holds mu.
func (b *bucket) admitCreate(name string) error {
	if time.Since(b.createdAt[name]) < minCreateInterval {
		return status.Errorf(codes.ResourceExhausted, "object %q exceeded the rate limit for object mutation operations", name)
	}
	b.createdAt[name] = time.Now()
	return nil
}

// checkQuota fails if a bucket is full. The caller holds mu.
func (s *Server) checkQuota(b *bucket) error {
	if b.zonal && b.bytes >= cmp.Or(s.opts.Quota, defaultQuota) {
		return status.Error(codes.ResourceExhausted, "you have exhausted your project's Rapid storage class byte quota")
	}
	return nil
}
