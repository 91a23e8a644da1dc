package doctor

import (
	"archive/zip"
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"io/fs"
	"strings"

	"github.com/walbridge/walbridge/internal/feature"
	"github.com/walbridge/walbridge/internal/inputfile"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// checkBroker checks what the daemon knows about the local broker's agent, other than its faults.
func (ck *checker) checkBroker(status *walbridgev1.GetStatusResponse) {
	if !status.GetAgentConnected() {
		return
	}
	agent := status.GetAgent()
	var running []string
	for _, f := range agent.GetState().GetFeatures() {
		if f.GetState() == feature.Running {
			running = append(running, feature.Title(f.GetName()))
		}
		if f.GetState() == feature.Off && f.GetReason() != "" {
			ck.pass("broker", "the %s is off, and could not run: %s", feature.Title(f.GetName()), f.GetReason())
		}
	}
	ck.pass("broker", "agent connected; running: %s", cmp.Or(strings.Join(running, ", "), "nothing"))
	installed, err := jarVersion(ck.AgentJar)
	version := agent.GetState().GetAgentVersion()
	if err == nil && installed != version {
		ck.fail("broker", "restart the broker", "running agent %s, but %s is %s", version, ck.AgentJar, installed)
	}
}

// checkAgentVersion checks that the installed agent and this binary are from the same release. In a sidecar, the jar
// is in another container, so it checks the running agent instead. status may be nil.
func (ck *checker) checkAgentVersion(status *walbridgev1.GetStatusResponse) {
	agent := ck.AgentJar
	version, err := jarVersion(agent)
	if errors.Is(err, fs.ErrNotExist) && status.GetAgentConnected() {
		agent = "the running agent"
		version = status.GetAgent().GetState().GetAgentVersion()
		err = nil
	}
	switch {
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
	content, err := inputfile.Read(path, inputfile.Large)
	if err != nil {
		return "", err
	}
	jar, err := zip.NewReader(bytes.NewReader(content), int64(len(content)))
	if err != nil {
		return "", err
	}
	manifest, err := jar.Open("META-INF/MANIFEST.MF")
	if err != nil {
		return "", errors.New("it has no readable manifest") // Callers take fs.ErrNotExist for an absent jar.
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
