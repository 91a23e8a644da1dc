// Package feature reads the states of an agent's features. The daemon's faults and gauges, and all commands, use it (ADR 13).
package feature

import (
	"strings"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// Name identifies a feature.
type Name = walbridgev1.FeatureStatus_Name

// The agent's features.
const (
	Accounting  = walbridgev1.FeatureStatus_NAME_ACCOUNTING
	Selector    = walbridgev1.FeatureStatus_NAME_SELECTOR
	Relay       = walbridgev1.FeatureStatus_NAME_RELAY
	Pipelining  = walbridgev1.FeatureStatus_NAME_PRODUCE_PIPELINING
	Backup      = walbridgev1.FeatureStatus_NAME_BACKUP
	SyncBackup  = walbridgev1.FeatureStatus_NAME_SYNC_BACKUP
	GroupBackup = walbridgev1.FeatureStatus_NAME_GROUP_BACKUP
)

// The states of a feature.
const (
	Off     = walbridgev1.FeatureStatus_STATE_OFF
	Running = walbridgev1.FeatureStatus_STATE_RUNNING
	Failed  = walbridgev1.FeatureStatus_STATE_FAILED
)

var descriptions = map[Name]struct{ title, offSwitch string }{
	Accounting:  {"traffic accounting", ""},
	Selector:    {"replica selector", "walbridge.selector.enable=false"},
	Relay:       {"relay", "remote.log.wal.storage.system.enable=false"},
	Pipelining:  {"produce pipelining", "walbridge.produce.pipelining.enable=false"},
	Backup:      {"backup", "walbridge.backup.topics=[]"},
	SyncBackup:  {"synchronous backup", "walbridge.backup.sync.topics=[]"},
	GroupBackup: {"backup of groups", ""},
}

// Title returns a feature's name for use in a sentence, as the documentation has it.
func Title(name Name) string {
	description, isKnown := descriptions[name]
	if !isKnown {
		return "feature " + name.String() // The agent is newer than this binary.
	}
	return description.title
}

// OffSwitch returns the dynamic broker property and the value that switch a feature off. The accounting and the backup of groups
// have none.
func OffSwitch(name Name) string { return descriptions[name].offSwitch }

// Label returns a feature's name in the metrics, such as sync_backup.
func Label(name Name) string { return strings.ToLower(strings.TrimPrefix(name.String(), "NAME_")) }

// List has the states of an agent's features. It is empty if they are unknown.
type List []*walbridgev1.FeatureStatus

// Of returns the features in a state, which may be nil.
func Of(state *walbridgev1.AgentState) List { return state.GetFeatures() }

// Get returns the status of a feature, or nil if it is unknown.
func (l List) Get(name Name) *walbridgev1.FeatureStatus {
	for _, status := range l {
		if status.GetName() == name {
			return status
		}
	}
	return nil
}

// IsRunning reports whether a feature is known to run.
func (l List) IsRunning(name Name) bool { return l.Get(name).GetState() == Running }

// HasFailed reports whether a feature is enabled, but cannot run.
func (l List) HasFailed(name Name) bool { return l.Get(name).GetState() == Failed }

// IsEnabled reports whether the broker's configuration enables a feature, whether or not it runs.
func (l List) IsEnabled(name Name) bool { return l.IsRunning(name) || l.HasFailed(name) }

// IsBackingUp reports whether either kind of backup runs.
func (l List) IsBackingUp() bool { return l.IsRunning(Backup) || l.IsRunning(SyncBackup) }
