package main

import (
	"archive/zip"
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/segment"
)

// silence is how long an agent may be silent before it is a finding. Agents report every 10 seconds.
const silence = time.Minute

// broker checks what the daemon knows about the broker on this host. An agent reports while it uploads; for the relay
// it is connected in any case.
func (e *examination) broker(s *walbridgev1.AgentStatus, connected bool) {
	if s.GetIdentityMismatch() != "" {
		e.wrong("broker", "give the daemon the cluster.id and node.id from the broker's meta.properties, or the broker the "+
			"address of its own daemon", "%s", s.GetIdentityMismatch())
	}
	report := s.GetReport()
	age := time.Since(s.GetTime().AsTime()).Round(time.Second)
	if connected && (report == nil || age > silence) {
		e.fine("broker", "its agent is connected for the relay; it uploads nothing")
		return
	}
	if report == nil {
		if s.GetIdentityMismatch() == "" {
			e.warn("broker", "start the broker with the agent: KAFKA_OPTS=-javaagent:"+e.agent, "no agent has reported to the daemon")
		}
		return
	}
	if age > silence {
		e.warn("broker", "check that the broker runs, and look for Walbridge in its log", "its agent has not reported for %v", age)
	}
	if v, err := jarVersion(e.agent); err == nil && v != report.GetAgentVersion() {
		e.wrong("broker", "restart the broker", "it runs agent %s, %s is %s", report.GetAgentVersion(), e.agent, v)
	}
	logs := segment.NewLogs(e.config.ClusterID, e.config.BrokerID)
	for _, dir := range report.GetLogDirs() {
		if err := logs.Readable(dir); err != nil {
			e.warn("broker", "add the daemon's user to Kafka's group, so that it can read log.dirs; the unit hides /home, /root and /tmp",
				"the daemon cannot read log segments, so the broker has to send them: %v", err)
		} else {
			e.fine("broker", "%s is readable", dir)
		}
	}
}

// agentVersion compares the releases of agent and daemon: they are built and tested together.
func (e *examination) agentVersion() {
	v, err := jarVersion(e.agent)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		e.warn("agent", "pass the jar's path with --agent", "%s does not exist, so the agent's version is not checked", e.agent)
	case err != nil:
		e.wrong("agent", "install the jar of this release", "%s: %v", e.agent, err)
	case strings.HasPrefix(buildVersion(), "dev"):
		e.fine("agent", "%s is %s; this daemon is a development build, so versions are not compared", e.agent, v)
	case v != buildVersion():
		e.wrong("agent", "install daemon and agent of the same release, and restart the broker", "%s is %s, the daemon %s",
			e.agent, v, buildVersion())
	default:
		e.fine("agent", "%s is %s, like the daemon", e.agent, v)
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
	for lines := bufio.NewScanner(manifest); lines.Scan(); {
		if v, ok := strings.CutPrefix(lines.Text(), "Implementation-Version: "); ok {
			return strings.TrimSpace(v), nil
		}
	}
	return "", errors.New("its manifest has no Implementation-Version")
}
