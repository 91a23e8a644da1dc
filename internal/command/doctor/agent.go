package doctor

import (
	"archive/zip"
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/walbridge/walbridge/internal/shell"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// maxReportAge is the age at which an agent's report is stale. Agents report every second.
const maxReportAge = time.Minute

// checkBroker checks what the daemon knows about the local broker's agent. isRelayConnected reports whether the agent has a
// session for the relay.
func (ck *checker) checkBroker(s *walbridgev1.AgentStatus, isRelayConnected bool) {
	if s.GetIdentityMismatch() != "" {
		ck.fail("broker", "correct the daemon's configuration and restart it, or point the broker at its own daemon "+
			"with rwsm.config.target", "%s", s.GetIdentityMismatch())
	}
	for _, f := range s.GetUnsupportedFeatures() {
		if f.GetEnabled() {
			ck.fail("broker", "disable it, or use a Kafka version that docs/reference/kafka-versions.md lists for it",
				"not supported: %s: %s", f.GetName(), f.GetReason())
		} else {
			ck.pass("broker", "disabled and not supported: %s: %s", f.GetName(), f.GetReason())
		}
	}
	for _, name := range s.GetIgnoredProperties() {
		ck.warn("broker", "delete it with kafka-configs.sh --delete-config, and find out who has set it; "+
			"a static property belongs in server.properties", "the agent ignores the dynamic value of %s", shell.Name(name))
	}
	ck.checkSyncBackup(s)
	ck.checkBackupReport(s, isRelayConnected)
}

// checkSyncBackup reports the topics whose acks time out, and those that lack the protection that the operator has selected.
func (ck *checker) checkSyncBackup(s *walbridgev1.AgentStatus) {
	if s.GetSyncStalled() {
		ck.fail("broker", "run walbridge status for the cause; to release the acks, remove their topics from walbridge.backup.sync.topics",
			"the synchronous backup is stalled, so acks time out")
	}
	for _, p := range s.GetReport().GetIneligiblePartitions() {
		if p.GetSyncSelected() {
			ck.fail("broker", "remove it from walbridge.backup.sync.topics, or make it eligible",
				"risk of data loss: topic %s is selected, but not synchronous: %s", p.GetTopic(), p.GetReason())
		}
	}
	for _, r := range s.GetReport().GetRejectedSections() {
		ck.fail("broker", "run walbridge status for the remedy", "risk of data loss: the backup of %s-%d has stopped at offset %d: %s",
			r.GetTopic(), r.GetPartition(), r.GetBaseOffset(), r.GetReason())
	}
	unflushed := map[string]bool{}
	for _, p := range s.GetReport().GetSyncPartitions() {
		if p.GetLacksFlush() {
			unflushed[p.GetTopic()] = true
		}
	}
	if len(unflushed) > 0 {
		ck.warn("broker", "set flush.messages=1 on these topics",
			"a power loss can remove acknowledged records from the RF=1 logs of %s", strings.Join(slices.Sorted(maps.Keys(unflushed)), ", "))
	}
}

// checkBackupReport checks the agent's last report. An agent sends reports only while its backup is active.
func (ck *checker) checkBackupReport(s *walbridgev1.AgentStatus, isRelayConnected bool) {
	report := s.GetReport()
	age := time.Since(s.GetTime().AsTime()).Round(time.Second)
	hasRecentReport := report != nil && age <= maxReportAge
	if isRelayConnected && !hasRecentReport {
		ck.pass("broker", "agent connected for the relay; backup inactive")
		return
	}
	if report == nil {
		hasConnected := s.GetIdentityMismatch() != "" || len(s.GetUnsupportedFeatures()) > 0 || len(s.GetIgnoredProperties()) > 0
		if !hasConnected {
			remedy := "check that the broker runs with KAFKA_OPTS=-javaagent:" + ck.AgentJar + ", that its user is in the socket's group " +
				"(usermod -aG walbridge kafka), and that remote.log.wal.storage.manager.class.name is spelled correctly"
			ck.fail("broker", remedy, "no agent has reported to the daemon")
		}
		return
	}
	if age > maxReportAge {
		ck.fail("broker", "check that the broker is running, and search its log for Walbridge",
			"the agent has not reported for %v", age)
	} else {
		ck.pass("broker", "agent connected; backup active")
	}
	installed, err := jarVersion(ck.AgentJar)
	if err == nil && installed != report.GetAgentVersion() {
		ck.fail("broker", "restart the broker", "running agent %s, but %s is %s",
			report.GetAgentVersion(), ck.AgentJar, installed)
	}
}

// checkAgentVersion checks that the installed agent and this binary are from the same release. In a sidecar, the jar
// is in another container, so it checks the running agent instead. status may be nil.
func (ck *checker) checkAgentVersion(status *walbridgev1.GetStatusResponse) {
	agent := ck.AgentJar
	version, err := jarVersion(agent)
	report := status.GetAgent().GetReport()
	if errors.Is(err, fs.ErrNotExist) && report != nil {
		agent = "the running agent"
		version = report.GetAgentVersion()
		err = nil
	}
	switch {
	case errors.Is(err, fs.ErrNotExist) && status.GetRelay().GetAgentConnected():
		ck.skip("agent", "version not checked: it is reported only while the backup is active")
	case errors.Is(err, fs.ErrNotExist):
		ck.skip("agent", "version not checked: %s does not exist; pass the jar's path with --agent", ck.AgentJar)
	case err != nil:
		ck.fail("agent", "install the jar of this release", "%s: %v", ck.AgentJar, err)
	case strings.HasPrefix(ck.Version, "dev"):
		ck.skip("agent", "%s is %s; this daemon is a development build, so versions are not compared", agent, version)
	case version != ck.Version:
		ck.fail("agent", "install the same release of daemon and agent, and restart the broker",
			"version mismatch: %s is %s, the daemon is %s", agent, version, ck.Version)
	default:
		ck.pass("agent", "%s is %s, matching the daemon", agent, version)
	}
}

// jarVersion returns the Implementation-Version in a jar's manifest.
func jarVersion(path string) (string, error) {
	jar, err := zip.OpenReader(path)
	if err != nil {
		return "", err
	}
	defer jar.Close()
	manifest, err := jar.Open("META-INF/MANIFEST.MF")
	if err != nil {
		return "", fmt.Errorf("no manifest: %w", err)
	}
	defer manifest.Close()
	lines := bufio.NewScanner(manifest)
	for lines.Scan() {
		if version, ok := strings.CutPrefix(lines.Text(), "Implementation-Version: "); ok {
			return strings.TrimSpace(version), nil
		}
	}
	return "", errors.New("its manifest has no Implementation-Version")
}
