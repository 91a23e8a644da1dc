package replay

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// shareGroup is the [coordinator] of a share group, whose offsets are the start offsets of its share partitions.
type shareGroup struct {
	admin *kadm.Client
	name  string
}

func (g shareGroup) fetch(ctx context.Context) (kadm.Offsets, error) {
	described, err := g.admin.DescribeShareGroupOffsets(ctx, g.name)
	if err != nil && g.isUnsupported(ctx) {
		return nil, kerr.UnsupportedVersion
	}
	if shards, isSharded := errors.AsType[*kadm.ShardErrors](err); isSharded {
		err = shards.Errs[0].Err
	}
	err = cmp.Or(err, described.Error())
	offsets := kadm.Offsets{}
	for topic, partitions := range described[g.name].Offsets {
		for partition, offset := range partitions {
			offsets.AddOffset(topic, partition, offset.StartOffset, -1)
			if kerr.IsRetriable(offset.Err) { // The partition may have an offset.
				err = cmp.Or(err, offset.Err)
			}
		}
	}
	return offsets, err
}

// isUnsupported reports whether a broker is known to lack the request that sets the offsets.
func (g shareGroup) isUnsupported(ctx context.Context) bool {
	brokers, _ := g.admin.ApiVersions(ctx)
	for _, broker := range brokers {
		if _, hasRequest := broker.KeyMaxVersion(kmsg.AlterShareGroupOffsets.Int16()); broker.Err == nil && !hasRequest {
			return true
		}
	}
	return false
}

func (g shareGroup) commit(ctx context.Context, offsets kadm.Offsets) (map[string]error, error) {
	altered, err := g.admin.AlterShareGroupOffsets(ctx, g.name, offsets)
	errs := map[string]error{}
	altered.EachError(func(topic string, _ int32, err error) { errs[topic] = err })
	return errs, err
}
