package gcstest

import (
	"cmp"
	"path"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// The service's limits, from https://cloud.google.com/storage/quotas and https://cloud.google.com/storage/docs/folders-overview.
// The limits on request rates are soft, so tests inject them as faults.
const (
	// maxFlatName is the maximum length of a name in a regional bucket, in bytes.
	maxFlatName = 1024
	// maxNamePart is the maximum length of a name's folders, and of the rest of the name, in a zonal bucket.
	maxNamePart = 512
	// maxFolderDepth is the maximum number of nested folders in a zonal bucket.
	maxFolderDepth = 50
	defaultQuota   = 1e12
)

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

// checkQuota fails if a bucket is full. The caller holds mu.
func (s *Server) checkQuota(b *bucket) error {
	if b.zonal && b.bytes >= cmp.Or(s.opts.Quota, defaultQuota) {
		return status.Error(codes.ResourceExhausted, "you have exhausted your project's Rapid storage class byte quota")
	}
	return nil
}
