// Package zonesync keeps the broker property walbridge.subnets in step with the nodes of a Kubernetes cluster, for
// `walbridge sync-zones`.
//
// A sync derives the value from the nodes, compares it with the brokers' value, and writes it if the two differ. A sync that
// fails leaves the brokers' value as it is. The time since the last successful sync is therefore the age of that value.
package zonesync

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/walbridge/walbridge/client/subnets"
)

const (
	subnetsKey = "walbridge.subnets"
	racksKey   = "walbridge.racks"
	// syncTimeout limits one sync, with all of its requests.
	syncTimeout = 30 * time.Second
)

var lastSyncDesc = prometheus.NewDesc("walbridge_zones_last_sync_timestamp_seconds",
	"The Unix time at which walbridge.subnets last matched the Kubernetes nodes, or 0 before the first successful sync.",
	[]string{"kafka_cluster"}, nil)

// Syncer runs the syncs, and is a [prometheus.Collector] for their result. Its other methods may be called during Run.
type Syncer struct {
	Admin *kadm.Client
	// ListNodes is normally [Kubernetes.ListNodes].
	ListNodes func(ctx context.Context, zoneLabel string) (subnets.Nodes, error)
	// Sources has the options. Each sync replaces its nodes.
	Sources subnets.Sources
	Log     *slog.Logger

	// warnings is what the latest log message has reported.
	warnings []string

	// mu guards all of the following fields.
	mu sync.Mutex
	// clusterID is empty until a broker has responded.
	clusterID string
	// lastSync is the start of the last successful sync.
	lastSync time.Time
	// lastErr is the result of the latest sync.
	lastErr error
}

// Run syncs at once and then at the interval, until ctx is done.
func (s *Syncer) Run(ctx context.Context, interval time.Duration) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		start := time.Now()
		err := s.sync(ctx)
		if ctx.Err() != nil {
			return
		}
		s.record(start, err)
		if err != nil {
			s.Log.Warn("zones: cannot sync walbridge.subnets; the pods of new nodes may get the wrong zone", "err", s.Err())
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

func (s *Syncer) record(start time.Time, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastErr = err
	if err == nil {
		s.lastSync = start
	}
}

// Err returns nil if the latest sync has succeeded. Otherwise, the error has the cause and the age of the brokers' value.
func (s *Syncer) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.lastSync.IsZero() && s.lastErr == nil:
		return errors.New("the first sync has not finished")
	case s.lastSync.IsZero():
		return fmt.Errorf("no sync has succeeded yet: %w", s.lastErr)
	case s.lastErr != nil:
		return fmt.Errorf("the last successful sync was %v ago: %w", time.Since(s.lastSync).Round(time.Second), s.lastErr)
	}
	return nil
}

func (s *Syncer) sync(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	metadata, err := s.Admin.BrokerMetadata(ctx)
	if err != nil {
		return fmt.Errorf("connect to Kafka: %w", err)
	}
	s.mu.Lock()
	s.clusterID = metadata.Cluster
	s.mu.Unlock()

	nodes, err := s.ListNodes(ctx, s.Sources.ZoneLabel())
	if err != nil {
		return fmt.Errorf("list the nodes: %w", err)
	}
	wanted, err := s.deriveSetting(ctx, nodes)
	if err != nil {
		return err
	}
	current, err := s.readProperty(ctx, subnetsKey)
	if err != nil {
		return fmt.Errorf("read the value, which needs DescribeConfigs on the cluster: %w", err)
	}
	if current == wanted.Value {
		return nil
	}
	if err := s.checkZones(ctx, nodes, metadata.Brokers); err != nil {
		return err
	}
	if err := s.writeValue(ctx, wanted.Value); err != nil {
		return fmt.Errorf("write the value, which needs AlterConfigs on the cluster: %w", err)
	}
	s.Log.Info("zones: updated walbridge.subnets", "added", subtract(wanted.Value, current), "removed", subtract(current, wanted.Value))
	return nil
}

// deriveSetting returns the value for the nodes, and logs its warnings if they are new.
func (s *Syncer) deriveSetting(ctx context.Context, nodes subnets.Nodes) (subnets.Setting, error) {
	sources := s.Sources
	// The value would cover no pod, and could replace one that does.
	if !nodes.HasPodCIDRs {
		return subnets.Setting{}, fmt.Errorf("no node has both a pod CIDR and the label %s; "+
			"on EKS, set the property once with walbridge zones --vpc instead", sources.ZoneLabel())
	}
	sources.Nodes = nodes
	setting, err := sources.Collect(ctx, func(string) {})
	if err != nil {
		return subnets.Setting{}, err
	}
	if len(setting.Warnings) > 0 && !slices.Equal(setting.Warnings, s.warnings) {
		s.Log.Warn("zones: some addresses have no zone", "cause", strings.Join(setting.Warnings, ". "))
	}
	s.warnings = setting.Warnings
	return setting, nil
}

// checkZones returns an error if no node is in a broker's zone. The nodes and the brokers then have different names for the zones,
// and all clients would count as cross-AZ. If walbridge.racks translates the racks, any zone is accepted.
func (s *Syncer) checkZones(ctx context.Context, nodes subnets.Nodes, brokers kadm.BrokerDetails) error {
	var racks []string
	for _, broker := range brokers {
		if broker.Rack != nil && !slices.Contains(racks, *broker.Rack) {
			racks = append(racks, *broker.Rack)
		}
	}
	if len(racks) == 0 {
		return errors.New("no broker has a broker.rack")
	}
	if slices.ContainsFunc(nodes.Entries, func(entry subnets.Entry) bool { return slices.Contains(racks, entry.Zone) }) {
		return nil
	}
	translations, err := s.readProperty(ctx, racksKey, brokers[0].NodeID)
	if err != nil || translations != "" {
		return err
	}
	return fmt.Errorf("no node's label %s matches the brokers' racks %s; check --zone-ids, or translate the racks with %s",
		s.Sources.ZoneLabel(), strings.Join(racks, ", "), racksKey)
}

// subtract returns the entries of a comma-separated list that another list lacks.
func subtract(list, other string) string {
	others := strings.Split(other, ",")
	remaining := slices.DeleteFunc(strings.Split(list, ","), func(entry string) bool { return slices.Contains(others, entry) })
	return strings.Join(remaining, ",")
}

// readProperty returns a property's value on the given broker, or else its cluster-wide value. It returns "" if it is not set.
func (s *Syncer) readProperty(ctx context.Context, key string, broker ...int32) (string, error) {
	resources, err := s.Admin.DescribeBrokerConfigs(ctx, broker...)
	if err != nil {
		return "", err
	}
	for _, resource := range resources {
		if resource.Err != nil {
			return "", resource.Err
		}
		for _, config := range resource.Configs {
			if config.Key != key {
				continue
			}
			if config.Sensitive {
				return "", errors.New("a broker hides the value, because it does not run the agent")
			}
			return config.MaybeValue(), nil
		}
	}
	return "", nil
}

// writeValue sets the cluster-wide value, and changes no other property.
func (s *Syncer) writeValue(ctx context.Context, value string) error {
	responses, err := s.Admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Op: kadm.SetConfig, Name: subnetsKey, Value: &value}})
	if err != nil {
		return err
	}
	for _, response := range responses {
		if response.Err != nil {
			return fmt.Errorf("%w %s", response.Err, response.ErrMessage)
		}
	}
	return nil
}

// Describe implements [prometheus.Collector].
func (*Syncer) Describe(ch chan<- *prometheus.Desc) { ch <- lastSyncDesc }

// Collect implements [prometheus.Collector].
func (s *Syncer) Collect(ch chan<- prometheus.Metric) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var seconds float64
	if !s.lastSync.IsZero() {
		seconds = float64(s.lastSync.Unix())
	}
	ch <- prometheus.MustNewConstMetric(lastSyncDesc, prometheus.GaugeValue, seconds, s.clusterID)
}
