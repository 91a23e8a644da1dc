package daemon_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/server/backup/fence"
	"github.com/walbridge/walbridge/server/daemon"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// Status must report the highest incarnation even with the relay enabled, or doctor detects a second daemon.
func TestStatusReportsLastIncarnation(t *testing.T) {
	r := start(t, func(o *daemon.Options) { o.Config.Quorum = 3 })
	last, _, err := incarnation.Last(t.Context(), r.zones[0], cluster, broker)
	require.NoError(t, err)
	require.Equal(t, last, r.status(t).GetIncarnation())
}

// A relay-only or idle daemon must not pay for pre-warmed objects.
func TestUnusedBackupCreatesNoObjects(t *testing.T) {
	r := start(t, nil)
	dir := frame.IncarnationDir(cluster, broker, r.status(t).GetIncarnation())
	for o, err := range r.zones[0].List(t.Context(), dir) {
		require.Failf(t, "unexpected object", "%s: %v", o.Name, err)
	}
}

// A fence rejects the uploads of the fenced broker epochs, and does nothing else.
func TestFenceOnlyRejectsUploads(t *testing.T) {
	r := start(t, nil)
	s := section(100)
	h := header(s)
	h.Entries[0].BrokerEpoch = 7
	_, err := r.copySections(t.Context(), h, 100, s)
	require.NoError(t, err)
	var zones []backends.Zone
	for i, z := range r.zones {
		zones = append(zones, backends.Zone{Name: string(rune('a' + i)), Bucket: z})
	}
	other, err := quorum.New(zones, quorum.Options{})
	require.NoError(t, err)
	by := incarnation.Owner{Host: "new-host"}
	require.NoError(t, (fence.Broker{Zones: other, Cluster: cluster, ID: broker}).Fence(t.Context(), 8, by, other))
	_, err = r.copySections(t.Context(), h, 100, s)
	wantError(t, err, codes.FailedPrecondition, "FENCED")
	require.ErrorContains(t, err, "new-host")

	h.Entries[0].BrokerEpoch = 8
	_, err = r.copySections(t.Context(), h, 100, s)
	require.NoError(t, err, "upload in a later broker epoch")
}

// The emptied bucket and the unreachable one may be the quorum that stored a notice.
func TestUploadIsNotConfirmedByEmptiedBucket(t *testing.T) {
	r := start(t, nil)
	r.plans[1].Set(faulty.Faults{Fail: 1}, faulty.Read, faulty.List)
	r.upload(t)
	_, err := r.zones[0].Delete(t.Context(), []string{quorum.IDName(cluster)})
	require.NoError(t, err)
	_, err = r.tryUpload(t.Context())
	require.ErrorContains(t, err, "was emptied")
	r.plans[1].Set(faulty.Faults{}, faulty.Read, faulty.List)
	r.upload(t)
}
