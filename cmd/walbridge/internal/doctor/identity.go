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
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/wal/rf1/fence"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// checkDaemonIdentity compares the daemon's identity with the configured one, and completes the latter.
func (ck *checker) checkDaemonIdentity(s *walbridgev1.GetStatusResponse) {
	c := ck.config
	if c.ClusterID != "" && c.ClusterID != s.GetClusterId() || c.BrokerID >= 0 && c.BrokerID != s.GetBrokerId() {
		ck.fail("daemon", "restart the daemon to apply the configuration",
			"serving broker %d of cluster %s, which differs from the configuration", s.GetBrokerId(), s.GetClusterId())
		return
	}
	c.ClusterID, c.BrokerID, c.LocalZone = s.GetClusterId(), s.GetBrokerId(), s.GetLocalZone()
	ck.pass("identity", "broker %d of cluster %s, local zone %s", c.BrokerID, c.ClusterID,
		cmp.Or(s.GetLocalZone(), "none"))
	if s.GetRack() != "" && s.GetLocalZone() == "" && c.ZoneOf(s.GetRack()) == "" {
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
	n, owner, err := incarnation.Last(ctx, b, ck.config.ClusterID, ck.config.BrokerID)
	if err != nil {
		ck.warn("zone "+z.Name, remedyFor(err), "%v", err)
	}
	by, err := fence.Broker{Cluster: ck.config.ClusterID, ID: ck.config.BrokerID}.LastRestore(ctx, b)
	if err != nil {
		ck.warn("zone "+z.Name, remedyFor(err), "%v", err)
	}
	return ownership{n, owner, by}
}

// checkZoneName checks that all brokers use the same zone name for a bucket. Each run records the local name as the
// object <cluster>/doctor/zones/<broker>/<zone>.
func (ck *checker) checkZoneName(ctx context.Context, z config.Zone, b backends.Bucket) {
	check, dir := "zone "+z.Name, ck.config.ClusterID+"/doctor/zones/"
	self := strconv.Itoa(int(ck.config.BrokerID))
	var old []string // this broker's previous names for the bucket
	others := map[string][]string{}
	known := false
	for o, err := range b.List(ctx, strings.TrimSuffix(dir, "/")) {
		if err != nil {
			ck.warn(check, remedyFor(err), "cannot list the zone names of other brokers: %v", err)
			return
		}
		switch broker, name := path.Split(strings.TrimPrefix(o.Name, dir)); {
		case broker != self+"/" && name != z.Name:
			others[name] = append(others[name], strings.TrimSuffix(broker, "/"))
		case broker == self+"/" && name == z.Name:
			known = true
		case broker == self+"/":
			old = append(old, o.Name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(others)) {
		ck.warn(check, "use the same zones on all brokers and rerun doctor there; swapped zones cause cross-AZ reads",
			"brokers %s call this bucket %s", strings.Join(others[name], ", "), name)
	}
	_, err := b.Delete(ctx, old)
	if !known {
		err = errors.Join(err, backends.Write(ctx, b, dir+self+"/"+z.Name, []byte("walbridge doctor")))
	}
	if err != nil {
		ck.warn(check, remedyFor(err), "cannot record the zone name: %v", err)
	}
}

// ownership identifies the processes that last served and last restored a broker.
type ownership struct {
	incarnation uint32
	owner       incarnation.Owner
	// restored is the zero value if the broker was never restored.
	restored incarnation.Owner
}

// mergeOwnership returns the newest incarnation and the newest restore of a and b.
func mergeOwnership(a, b ownership) ownership {
	if a.restored.Started > b.restored.Started {
		b.restored = a.restored
	} else {
		a.restored = b.restored
	}
	if b.incarnation > a.incarnation {
		return b
	}
	return a
}

// checkDuplicateDaemon detects another daemon with the same broker ID that started after the local one.
func (ck *checker) checkDuplicateDaemon(status *walbridgev1.GetStatusResponse, last ownership) {
	if ours := status.GetIncarnation(); ours != 0 && last.incarnation > ours {
		ck.fail("daemon", "stop the other daemon, or correct its broker_id",
			"a second daemon serves broker %d: started at %s on host %s (process %d, incarnation %d)",
			ck.config.BrokerID, last.owner.Started, last.owner.Host, last.owner.PID, last.incarnation)
	}
}

// checkRestored checks whether the broker was restored on another host.
func (ck *checker) checkRestored(last ownership) {
	host, err := os.Hostname()
	if by := last.restored; err == nil && by.Host != "" && by.Host != host {
		ck.warn("daemon", "if this is the broker's old host, stop the broker and the daemon here and keep them stopped",
			"broker %d was restored on host %s at %s", ck.config.BrokerID, by.Host, by.Started)
	}
}
