package rpc

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/walbridge/walbridge/internal/feature"
	"github.com/walbridge/walbridge/server/fault"
)

var (
	connectedDesc = agentDesc("connected", "1 if the broker's agent reports to the daemon. The agent's other gauges exist only then.")
	enabledDesc   = agentDesc("feature_enabled", "1 if the broker's configuration enables the feature.", "feature")
	failedDesc    = agentDesc("feature_failed", "1 if the feature is enabled, but cannot run.", "feature")
	ignoredDesc   = agentDesc("ignored_properties", "Dynamic broker properties that are invalid, misspelled or not dynamic.")
	servingDesc   = agentDesc("serving_brokers", "The cluster's unfenced brokers, or 0 unless this broker is one of them.")

	lagDesc             = agentDesc("lag_records", "Records of the selected partitions that are not uploaded yet.")
	lagSecondsDesc      = agentDesc("lag_seconds", "How long the oldest new record has waited for its upload. A log's initial upload does not count.")
	unrestorableDesc    = agentDesc("unrestorable_partitions", "Selected partitions whose logs are not fully uploaded yet.")
	ineligibleDesc      = agentDesc("ineligible_topics", "Compacted topics that the storage manager cannot back up.")
	syncPartitionsDesc  = agentDesc("sync_partitions", "Leader partitions whose acks wait for the synchronous backup.")
	syncStalledDesc     = agentDesc("sync_stalled", "1 if the upload of a synchronous partition is stalled, so that its acks time out.")
	syncUnavailableDesc = agentDesc("sync_unavailable", "1 if the synchronous backup has failed.")
)

func agentDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("walbridge_agent_"+name, help, labels, nil)
}

// Describe implements [prometheus.Collector].
func (a *agentState) Describe(descs chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{
		connectedDesc, enabledDesc, failedDesc, ignoredDesc, servingDesc,
		lagDesc, lagSecondsDesc, unrestorableDesc, ineligibleDesc, syncPartitionsDesc, syncStalledDesc, syncUnavailableDesc,
	} {
		descs <- desc
	}
}

// Collect implements [prometheus.Collector]. Without a recent report the agent's state is unknown, so its gauges are absent.
func (a *agentState) Collect(metrics chan<- prometheus.Metric) {
	gauge := func(desc *prometheus.Desc, value float64, labels ...string) {
		metrics <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, labels...)
	}
	agent := a.status()
	gauge(connectedDesc, oneIf(isConnected(agent)))
	if !isConnected(agent) {
		return
	}

	features := feature.Of(agent.GetState())
	for _, name := range []feature.Name{
		feature.Accounting, feature.Selector, feature.Relay, feature.Pipelining, feature.Backup, feature.SyncBackup, feature.GroupBackup,
	} {
		gauge(enabledDesc, oneIf(features.IsEnabled(name)), feature.Label(name))
		gauge(failedDesc, oneIf(features.HasFailed(name)), feature.Label(name))
	}
	gauge(ignoredDesc, float64(len(agent.GetState().GetIgnoredProperties())))
	gauge(servingDesc, float64(agent.GetState().GetServingBrokers()))

	report := agent.GetReport()
	gauge(lagDesc, float64(report.GetLagRecords()))
	gauge(lagSecondsDesc, fault.Lag(report).Seconds())
	gauge(unrestorableDesc, float64(len(report.GetUnrestorable())))
	gauge(ineligibleDesc, float64(len(report.GetIneligibleTopics())))
	gauge(syncPartitionsDesc, float64(len(report.GetSyncPartitions())))
	gauge(syncStalledDesc, oneIf(fault.IsSyncStalled(report)))
	gauge(syncUnavailableDesc, oneIf(features.HasFailed(feature.SyncBackup)))
}

func oneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}
