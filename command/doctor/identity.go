package doctor

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/registry"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/backup/fence"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// checkDaemonIdentity compares the daemon's identity with the configuration. If they agree, it copies the daemon's identity
// and local zone into ck.config, because the configuration may omit them.
func (ck *checker) checkDaemonIdentity(s *walbridgev1.GetStatusResponse) {
	c := ck.config
	hasOtherCluster := c.ClusterID != "" && c.ClusterID != s.GetClusterId()
	hasOtherBroker := c.BrokerID >= 0 && c.BrokerID != s.GetBrokerId()
	if hasOtherCluster || hasOtherBroker {
		ck.fail("daemon", "restart the daemon if its file has changed; WALBRIDGE_BROKER_ID and WALBRIDGE_CLUSTER_ID override that file",
			"serving broker %d of cluster %s, which differs from the configuration", s.GetBrokerId(), s.GetClusterId())
		return
	}
	c.ClusterID = s.GetClusterId()
	c.BrokerID = s.GetBrokerId()
	c.LocalZone = s.GetLocalZone()
	ck.pass("identity", "broker %d of cluster %s, local zone %s", c.BrokerID, c.ClusterID, cmp.Or(c.LocalZone, "none"))

	if s.GetRack() != "" && c.LocalZone == "" && c.ZoneOf(s.GetRack()) == "" {
		ck.warn("identity", "name each zone after its brokers' broker.rack, unless this AZ has no bucket",
			"no zone matches broker.rack %q, so the bucket of %s is preferred", s.GetRack(), c.Zones[0].Name)
	}
}

// testPrefix returns the directory for temporary objects.
func testPrefix(c *config.Config) string { return cmp.Or(c.ClusterID, "unidentified") }

// checkIdentity checks a bucket's zone names and reads this broker's latest incarnation and restore from it.
func (ck *checker) checkIdentity(ctx context.Context, z config.Zone) ownership {
	b, err := registry.Open(ctx, z.URL, slog.New(slog.DiscardHandler))
	if err != nil {
		ck.fail("zone "+z.Name, remedyFor(err), "reopen %s: %v", backends.RedactURL(z.URL), err)
		return ownership{}
	}
	defer b.Close()
	ck.checkZoneName(ctx, z, b)

	number, owner, err := incarnation.Last(ctx, b, ck.config.ClusterID, ck.config.BrokerID)
	if err != nil {
		ck.warn("zone "+z.Name, remedyFor(err), "%v", err)
	}
	markers := fence.Broker{Cluster: ck.config.ClusterID, ID: ck.config.BrokerID}
	restoredBy, err := markers.LastRestore(ctx, b)
	if err != nil {
		ck.warn("zone "+z.Name, remedyFor(err), "%v", err)
	}
	return ownership{incarnation: number, owner: owner, restoredBy: restoredBy}
}

// checkZoneName checks that all brokers use the same zone name for a bucket. To that end, each run records this broker's name
// for the bucket as the object <cluster>/doctor/zones/<broker>/<zone>, and compares the records of the other brokers.
func (ck *checker) checkZoneName(ctx context.Context, z config.Zone, b backends.Bucket) {
	check := "zone " + z.Name
	dir := ck.config.ClusterID + "/doctor/zones"
	self := strconv.Itoa(int(ck.config.BrokerID))
	ownRecord := path.Join(dir, self, z.Name)

	hasOwnRecord := false
	// staleRecords hold this broker's previous names for the bucket.
	var staleRecords []string
	// brokersByName maps each other name for the bucket to the brokers that use it.
	brokersByName := map[string][]string{}
	for record, err := range backends.ListBounded(ctx, b, dir) {
		if err != nil {
			ck.warn(check, remedyFor(err), "cannot list the zone names of other brokers: %v", err)
			return
		}
		broker, name, _ := strings.Cut(strings.TrimPrefix(record.Name, dir+"/"), "/")
		switch {
		case record.Name == ownRecord:
			hasOwnRecord = true
		case broker == self:
			staleRecords = append(staleRecords, record.Name)
		case name != z.Name:
			brokersByName[name] = append(brokersByName[name], broker)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(brokersByName)) {
		ck.warn(check, "use the same zones on all brokers and rerun doctor there; swapped zones cause cross-AZ reads",
			"brokers %s call this bucket %s", strings.Join(brokersByName[name], ", "), name)
	}

	_, err := b.Delete(ctx, staleRecords)
	if !hasOwnRecord {
		writeErr := backends.Write(ctx, b, ownRecord, []byte("walbridge doctor"))
		err = errors.Join(err, writeErr)
	}
	if err != nil {
		ck.warn(check, remedyFor(err), "cannot record the zone name: %v", err)
	}
}

// ownership identifies the processes that last served and last restored a broker, according to the buckets.
type ownership struct {
	// incarnation is the highest number that a daemon of the broker has claimed, or 0.
	incarnation uint32
	// owner is the daemon that has claimed that number.
	owner incarnation.Owner
	// restoredBy is the zero value if the broker was never restored.
	restoredBy incarnation.Owner
}

// mergeOwnership returns the newest incarnation and the newest restore of a and b. A single bucket may have missed either.
func mergeOwnership(a, b ownership) ownership {
	merged := a
	if b.incarnation > a.incarnation {
		merged.incarnation = b.incarnation
		merged.owner = b.owner
	}
	// The times are in RFC 3339 and UTC, so their order is that of their strings.
	if b.restoredBy.Started >= a.restoredBy.Started {
		merged.restoredBy = b.restoredBy
	}
	return merged
}

// checkDuplicateDaemon detects another daemon with the same broker ID that started after the local one.
func (ck *checker) checkDuplicateDaemon(status *walbridgev1.GetStatusResponse, last ownership) {
	local := status.GetIncarnation()
	if local != 0 && last.incarnation > local {
		ck.fail("daemon", "stop the other daemon, or correct its broker_id",
			"a second daemon serves broker %d: started at %q on host %q (process %d, incarnation %d)",
			ck.config.BrokerID, last.owner.Started, last.owner.Host, last.owner.PID, last.incarnation)
	}
}

// checkRestored checks whether the broker was restored on another host.
func (ck *checker) checkRestored(last ownership) {
	host, err := os.Hostname()
	restore := last.restoredBy
	if err == nil && restore.Host != "" && restore.Host != host {
		ck.warn("daemon", "if this is the broker's old host, stop the broker and the daemon here and keep them stopped",
			"broker %d was restored on host %q at %q", ck.config.BrokerID, restore.Host, restore.Started)
	}
}
