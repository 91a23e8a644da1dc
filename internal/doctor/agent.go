package doctor

import (
	"archive/zip"
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// maxReportAge is the age at which an agent's report is stale. Agents report every 10 seconds.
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
	ck.checkDurableAcks(s)
	ck.checkBackupReport(s, isRelayConnected)
}

// checkDurableAcks reports every blocked partition, with one result for each reason. It also reports the brokers that
// would lead these partitions without durable acks.
func (ck *checker) checkDurableAcks(s *walbridgev1.AgentStatus) {
	partitionsByReason := map[string][]string{}
	for _, p := range s.GetReport().GetBlockedPartitions() {
		reason := cmp.Or(p.GetError(), "recovering")
		name := fmt.Sprintf("%s-%d", p.GetTopic(), p.GetPartition())
		partitionsByReason[reason] = append(partitionsByReason[reason], name)
	}
	for _, reason := range slices.Sorted(maps.Keys(partitionsByReason)) {
		ck.fail("broker", `see "When partitions block" in docs/guides/durable-acks.md`,
			"durable acks block %s: %s", strings.Join(partitionsByReason[reason], ", "), reason)
	}
	if s.GetBlocked() && len(partitionsByReason) == 0 {
		ck.fail("broker", `check that the broker is running, and search its log for "backup"`,
			"all partitions with durable acks reject records, because the backup has stopped")
	}
	if others := s.GetReport().GetBrokersWithoutDurableAcks(); len(others) > 0 {
		ck.fail("broker", "start all brokers with the agent and the same walbridge.durable.topics",
			"risk of data loss: brokers %v do not have durable acks for the same topics as this broker", others)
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
		hasConnected := s.GetIdentityMismatch() != "" || len(s.GetUnsupportedFeatures()) > 0
		if !hasConnected {
			remedy := "if the daemon has just started, try again in a few seconds; " +
				"otherwise start the broker as socket.broker_user, with KAFKA_OPTS=-javaagent:" + ck.AgentJar
			ck.warn("broker", remedy, "no agent has reported to the daemon")
		}
		return
	}
	if age > maxReportAge {
		ck.warn("broker", "check that the broker is running, and search its log for Walbridge",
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
