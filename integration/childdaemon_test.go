package integration_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
	"github.com/walbridge/walbridge/integration/protocols"
)

// A broker's agent starts the daemon, as in Strimzi's containers: the daemon learns from it which broker it serves and has its
// certificate, comes back when it is killed, and stops when the broker is killed.
func TestAgentStartsDaemon(t *testing.T) {
	if testing.Short() {
		t.Skip("runs a broker")
	}
	binary, err := artifact.Daemon()
	if err != nil {
		t.Fatal(err)
	}
	jar, err := artifact.AgentJar()
	if err != nil {
		t.Fatal(err)
	}
	dir := socketdir.New(t)
	config, socket := filepath.Join(dir, "walbridge.yaml"), filepath.Join(dir, "w.sock")
	ports, err := process.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	text := fmt.Sprintf("listen: unix://%s\nrelay: {listen: \"tcp://127.0.1.1:%d\"}\n"+
		"zones: [{name: a, url: \"file://%[3]s/a\"}, {name: b, url: \"file://%[3]s/b\"}]\n",
		socket, ports[0], dir)
	if err := errors.Join(os.Mkdir(filepath.Join(dir, "a"), 0o755), os.Mkdir(filepath.Join(dir, "b"), 0o755),
		os.WriteFile(config, []byte(text), 0o644)); err != nil {
		t.Fatal(err)
	}
	cfg, err := protocols.TLS(dir)
	if err != nil {
		t.Fatal(err)
	}
	cfg.Places = []kafka.Place{{Host: "127.0.1.1"}} // The certificate is for this address.
	cfg.Dir, cfg.Options = dir, []string{"-javaagent:" + jar}
	maps.Copy(cfg.Properties, map[string]string{
		"broker.rack":              "b",
		"walbridge.daemon.command": binary + " serve --config " + config,
		"walbridge.relay.enable":   "true",
		"rwsm.config.target":       "unix://" + socket,
	})
	cluster, err := kafka.New(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	if err := cluster.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	broker := cluster.Brokers[0]
	await := func(what string, check func(context.Context) error) {
		t.Helper()
		if err := await.Until(t.Context(), 30*time.Second, what, check); err != nil {
			t.Fatal(err)
		}
	}
	says := func(want string) func(context.Context) error {
		return func(ctx context.Context) error {
			out, err := exec.CommandContext(ctx, binary, "status", "--target", "unix://"+socket).CombinedOutput()
			if err != nil || !strings.Contains(string(out), want) {
				return fmt.Errorf("status: %v, want %q: %s", err, want, out)
			}
			return nil
		}
	}
	await("the daemon knows its broker", says("broker 1 of cluster "+cluster.ID))
	await("the daemon can talk to brokers, and the agent to it", says("connected for the relay"))

	killed := child(t, broker.PID())
	if err := syscall.Kill(killed, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	await("the agent has started the daemon again", says("broker 1"))
	if now := child(t, broker.PID()); now == killed {
		t.Fatalf("process %d, which was killed, is still the daemon", now)
	}

	// broker.Kill would kill the daemon, too.
	if err := syscall.Kill(broker.PID(), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	await("the daemon has stopped and removed its socket", func(context.Context) error {
		if _, err := os.Stat(socket); !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("the socket is still there: %v", err)
		}
		return nil
	})
}

// child returns the only child of a process.
func child(t *testing.T, pid int) int {
	t.Helper()
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	if err != nil {
		t.Fatal(err)
	}
	var children []string
	for _, thread := range threads {
		if list, err := os.ReadFile(thread); err == nil { // It may have ended.
			children = append(children, strings.Fields(string(list))...)
		}
	}
	if len(children) != 1 {
		t.Fatalf("process %d has the children %q, want one", pid, children)
	}
	id, err := strconv.Atoi(children[0])
	if err != nil {
		t.Fatal(err)
	}
	return id
}
