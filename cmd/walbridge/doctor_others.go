package main

import (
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
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/fence"
	"github.com/walbridge/walbridge/server/incarnation"
)

// others compares what other daemons left in a working zone, and returns the latest start of a daemon for this broker.
func (e *examination) others(ctx context.Context, z config.Zone) claim {
	b, err := openZone(ctx, z.URL, slog.New(slog.DiscardHandler))
	if err != nil {
		e.wrong("zone "+z.Name, advice(err), "open %s again: %v", config.Redact(z.URL), config.RedactError(err, z.URL))
		return claim{}
	}
	defer b.Close()
	e.names(ctx, z, b)
	n, owner, err := incarnation.Last(ctx, b, e.config.ClusterID, e.config.BrokerID)
	if err != nil {
		e.warn("zone "+z.Name, advice(err), "%v", err)
	}
	by, err := fence.Broker{Cluster: e.config.ClusterID, ID: e.config.BrokerID}.LastRestore(ctx, b)
	if err != nil {
		e.warn("zone "+z.Name, advice(err), "%v", err)
	}
	return claim{n, owner, by}
}

// names compares the names that the cluster's brokers have for this bucket. Each broker's doctor stores its own as an
// object: <cluster>/doctor/zones/<broker>/<zone>.
func (e *examination) names(ctx context.Context, z config.Zone, b backends.Bucket) {
	check, dir := "zone "+z.Name, e.config.ClusterID+"/doctor/zones/"
	me := strconv.Itoa(int(e.config.BrokerID))
	var old []string // this broker's previous names for the bucket
	others := map[string][]string{}
	known := false
	for o, err := range b.List(ctx, strings.TrimSuffix(dir, "/")) {
		if err != nil {
			e.warn(check, advice(err), "cannot compare its name with other brokers': %v", err)
			return
		}
		switch broker, name := path.Split(strings.TrimPrefix(o.Name, dir)); {
		case broker != me+"/" && name != z.Name:
			others[name] = append(others[name], strings.TrimSuffix(broker, "/"))
		case broker == me+"/" && name == z.Name:
			known = true
		case broker == me+"/":
			old = append(old, o.Name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(others)) {
		e.warn(check, "use the same zone names and buckets on every broker, then run doctor there again: if two are swapped, "+
			"reads cross zones", "brokers %s call this bucket %s",
			strings.Join(others[name], ", "), name)
	}
	_, err := b.Delete(ctx, old)
	if !known {
		err = errors.Join(err, backends.Write(ctx, b, dir+me+"/"+z.Name, []byte("walbridge doctor")))
	}
	if err != nil {
		e.warn(check, advice(err), "cannot record its name for other brokers: %v", err)
	}
}

// claim is what a daemon for this broker left in the zones when it started.
type claim struct {
	incarnation uint32
	owner       incarnation.Owner
	// restored is who restored the broker last, the zero value if nobody did.
	restored incarnation.Owner
}

func later(a, b claim) claim {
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

// oneDaemon checks whether another daemon for this broker has started after the one that runs here.
func (e *examination) oneDaemon(status *walbridgev1.GetStatusResponse, last claim) {
	if ours := status.GetIncarnation(); ours != 0 && last.incarnation > ours {
		e.wrong("daemon", "stop the other one, or correct its broker_id",
			"a second daemon serves broker %d: it started at %s on host %s (process %d, incarnation %d)", e.config.BrokerID,
			last.owner.Started, last.owner.Host, last.owner.PID, last.incarnation)
	}
}

// notReplaced checks whether the broker was restored on another host.
func (e *examination) notReplaced(last claim) {
	host, err := os.Hostname()
	if by := last.restored; err == nil && by.Host != "" && by.Host != host {
		e.warn("daemon", "if this is the broker's old host, stop the broker and the daemon here and keep them stopped",
			"broker %d was restored on host %s at %s", e.config.BrokerID, by.Host, by.Started)
	}
}
