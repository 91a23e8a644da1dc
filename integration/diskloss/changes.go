package diskloss

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// change is what happens to the topics, under load, before a broker loses its disks.
type change struct {
	name string
	make func(ctx context.Context, r *rig, lost *testbed.Zone) error
}

// changes come in turn.
var changes = []change{
	{"a topic moves to the broker", func(ctx context.Context, r *rig, lost *testbed.Zone) error {
		return r.bed.Move(ctx, steady, int32(lost.Broker.ID))
	}},
	{"a topic has two replicas for a while", func(ctx context.Context, r *rig, lost *testbed.Zone) error {
		const other = 3
		return errors.Join(r.bed.Move(ctx, steady, other, int32(lost.Broker.ID)), r.bed.Move(ctx, steady, int32(lost.Broker.ID)))
	}},
	{"logs move to other disks", func(ctx context.Context, r *rig, lost *testbed.Zone) error {
		return errors.Join(r.bed.SwapLogDirs(ctx, lost, mixed), r.bed.SwapLogDirs(ctx, lost, steady))
	}},
	{"old records are deleted", func(ctx context.Context, r *rig, _ *testbed.Zone) error {
		ends, err := r.bed.Admin().ListEndOffsets(ctx, mixed)
		if err != nil {
			return err
		}
		offsets := kadm.Offsets{}
		ends.Each(func(o kadm.ListedOffset) { offsets.AddOffset(o.Topic, o.Partition, o.Offset/2, -1) })
		deleted, err := r.bed.Admin().DeleteRecords(ctx, offsets)
		return errors.Join(err, deleted.Error())
	}},
}
