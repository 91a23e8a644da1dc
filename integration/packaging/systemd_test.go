//go:build integration && release

package packaging_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/walbridge/walbridge/integration/harness/daemon"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/sandbox"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// The deb is installed, operated and removed on Debian, with systemd as PID 1.
func TestSystemd(t *testing.T) {
	for name, test := range map[string]func(*testing.T, *host){
		"late mounts":       testLateMounts,
		"reload":            testReload,
		"supervision":       testSupervision,
		"socket activation": testSocketActivation,
		"restore at start":  testRestoreAtStart,
		"shared replay":     testSharedReplay,
		"upgrade and purge": testUpgradeAndPurge,
	} {
		t.Run(name, func(t *testing.T) {
			h := bootHost(t)
			h.install(t)
			test(t, h)
		})
	}
	forEachScript(t, "installed", func(t *testing.T, script string) {
		h := bootHost(t)
		switch {
		case !strings.Contains(script, "apt install ./"):
			h.install(t)
		case !strings.Contains(script, "/srv/walbridge"): // The AWS guide runs with the default buckets instead of S3.
			h.Run(t, "umask 0; mkdir -p /srv/walbridge/zone-{a,b,c}/.walbridge")
		}
		// The host has no broker, which must be the only problem that doctor finds.
		script = regexp.MustCompile(`.*walbridge doctor.*`).ReplaceAllString(script,
			`$0 >doctor.txt || cat doctor.txt; grep -q 'no agent is connected' doctor.txt; grep -q '^problems: 1,' doctor.txt`)
		h.Run(t, "cd /shared; export "+identity+"\n"+script)
		h.awaitUpload(t)
	})
}

func testLateMounts(t *testing.T, h *host) {
	// The mounts wait for /run/online. The bare mount points are writable, against the advice of the documentation.
	h.Run(t, `systemctl stop walbridge remote-fs.target
mv /srv/walbridge/zone-? /disk
install -d -o walbridge -g walbridge /srv/walbridge/zone-{a,b,c}
printf '[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=sh -c "until test -e /run/online; do sleep 0.1; done"\n' >/etc/systemd/system/slow.service
for zone in a b c; do
  echo "/disk/zone-$zone /srv/walbridge/zone-$zone none bind,_netdev,x-systemd.requires=slow.service"
done >/etc/fstab
systemctl daemon-reload
systemctl start --no-block remote-fs.target walbridge`)
	h.await(t, "systemctl show slow -P SubState", "start")
	require.Regexp(t, `walbridge.service +start +waiting`, h.Run(t, "systemctl list-jobs"))
	h.Run(t, "touch /run/online")
	h.awaitUpload(t)

	for _, restart := range []string{"", "systemctl restart walbridge"} {
		h.Run(t, "umount --lazy /srv/walbridge/zone-{a,b}\n"+restart)
		pid := h.property(t, "MainPID")
		require.Error(t, h.upload(t.Context()), "with one of three buckets")
		h.await(t, "! walbridge status", "is not mounted")
		require.Empty(t, h.Run(t, "find /srv/walbridge/zone-{a,b} -mindepth 1"), "files under the mount points")
		h.Run(t, "mount --all")
		h.awaitUpload(t)
		require.Equal(t, pid, h.property(t, "MainPID"), "the daemon recovers without a restart")
	}

	h.Run(t, "rm -rf /disk/zone-c/probe; chmod a-w /disk/zone-c")
	h.await(t, "! walbridge status", "permission denied") // An idle bucket is probed with writes.
}

func testReload(t *testing.T, h *host) {
	pid := h.property(t, "MainPID")
	h.Run(t, "echo 'log: {level: debug}' >>"+configFile+"; systemctl reload walbridge")
	h.await(t, journal, "log.level")

	h.Run(t, "echo 'oops: 1' >>"+configFile)
	_, err := h.Try(t.Context(), "systemctl reload walbridge")
	require.ErrorContains(t, err, "exit status 1")
	h.await(t, journal, "unknown key")
	require.Equal(t, pid, h.property(t, "MainPID"))
	require.NoError(t, h.upload(t.Context()))

	// The daemon is not restarted after a configuration error, and does not block the broker.
	h.Run(t, `! systemctl restart walbridge; systemd-run --unit=kafka --wait true`)
	require.Equal(t, "failed", h.property(t, "SubState"))
	require.Equal(t, "2", h.property(t, "ExecMainStatus"))
}

func testSupervision(t *testing.T, h *host) {
	require.Regexp(t, `(?s)CapBnd:\s+0+\n.*NoNewPrivs:\s+1\nSeccomp:\s+2`, h.Run(t, "cat /proc/"+h.property(t, "MainPID")+"/status"))
	for _, command := range findInDocs(t, `(?m)^(systemd-run .* backup list.*)`) {
		h.Run(t, command)
	}
	for i, signal := range []string{"KILL", "STOP"} {
		h.Run(t, "kill -"+signal+" "+h.property(t, "MainPID"))
		h.await(t, "systemctl show walbridge -p NRestarts", fmt.Sprint("NRestarts=", i+1))
		h.awaitUpload(t)
	}
	h.await(t, journal, "Watchdog timeout")
}

func testSocketActivation(t *testing.T, h *host) {
	const status = "runuser -u kafka -- walbridge status --target unix:///run/walbridge/walbridge.sock"
	h.Run(t, "echo 'listen: unix:///nonexistent/w.sock' >>"+configFile) // The inherited socket takes precedence.
	h.Run(t, `usermod -aG walbridge kafka; systemctl disable --now walbridge; systemctl enable --now walbridge.socket`)
	require.Equal(t, "inactive", h.property(t, "ActiveState"))
	h.await(t, status+" || true", "broker 1 of cluster cluster")
	h.Run(t, "systemctl stop walbridge")
	h.awaitUpload(t) // The daemon has left systemd's socket in place.

	// A configuration error ends activation after one start.
	for i, tc := range []struct{ setting, remedy string }{
		{"oops: 1", "unknown key"},
		{`socket: {mode: "0600"}`, "set SocketMode=0600"},
		{"socket: {group: kafka}", "set SocketGroup=kafka"},
	} {
		h.Run(t, fmt.Sprintf(`systemctl stop walbridge; systemctl start walbridge.socket
{ cat /usr/share/walbridge/walbridge.yaml; echo '%s'; } >%s; ! %s`, tc.setting, configFile, status))
		h.await(t, "systemctl show walbridge.socket -p ActiveState", "=inactive")
		h.await(t, journal, tc.remedy)
		require.Equal(t, i+1, strings.Count(h.Run(t, journal), "Main process exited"))
	}
	h.Run(t, `printf '[Socket]\nSocketGroup=kafka\n' | systemctl edit --stdin walbridge.socket
gpasswd --delete kafka walbridge; systemctl start walbridge; systemctl is-active walbridge.socket`)
	h.await(t, status+" || true", "broker 1 of cluster cluster")

	for _, command := range findInDocs(t, "`(systemctl disable [^`]*)`") {
		h.Run(t, "systemctl enable --now walbridge.socket walbridge.service; "+command)
		require.Error(t, h.upload(t.Context()), command)
		require.Equal(t, "inactive", h.property(t, "ActiveState"), command)
		require.Empty(t, h.Run(t, "find /etc/systemd -type l -name 'walbridge*'"), command)
	}
}

// The broker's unit formats an empty disk, like many do.
func testRestoreAtStart(t *testing.T, h *host) {
	h.Run(t, `mkdir -p /etc/kafka /disk/kafka; touch /disk/kafka/meta.properties
printf 'node.id=1\nlog.dirs=/disk/kafka\n' >/etc/kafka/server.properties
printf '[Service]\nExecStartPre=touch /disk/kafka/meta.properties\nExecStart=sleep infinity\nRestart=always\n' >/etc/systemd/system/kafka.service
`+findInDocs(t, "(?s)```text\n(properties=[^`]*)```")[0]+"systemctl start kafka")
	const restoreLog = "journalctl --sync; journalctl --output=cat --unit=walbridge-restore.service"
	h.await(t, restoreLog, "the log directories are formatted")

	// The guide's check gets the unit's flags. This host has no cluster.
	check := findInDocs(t, "(?m)^(systemd-run .* --dry-run)$")[0]
	require.Contains(t, h.Run(t, check+" 2>&1 || true"), "cannot query the cluster")

	const startFails = "\nif systemctl start kafka; then exit 1; fi; test ! -e /disk/kafka/meta.properties"
	h.Run(t, "cp /etc/walbridge/environment /run; echo RESTORE_FLAGS=--wrong >>/etc/walbridge/environment\n"+
		"rm /disk/kafka/meta.properties; systemctl kill --signal=KILL kafka")
	h.await(t, restoreLog, "Failed with result")
	h.Run(t, startFails)

	// The disk cannot be mounted, so its mount point looks like an empty disk.
	h.Run(t, `systemctl stop kafka; umount /disk; cp /run/environment /etc/walbridge
printf '[Mount]\nWhat=none\nWhere=/disk\nType=nonexistent\n' >/etc/systemd/system/disk.mount
systemctl daemon-reload`+startFails)
	h.await(t, restoreLog, "Dependency failed")
}

func testUpgradeAndPurge(t *testing.T, h *host) {
	// Both the user and the new version have changed the example configuration.
	pid, config := h.property(t, "MainPID"), h.Run(t, "echo 'retention: 2h' >>"+configFile+"; cat "+configFile)
	h.Run(t, `cd /var/tmp; dpkg-deb --raw-extract /shared/*.deb new
sed -i 's/^Version:.*/Version: 999/' new/DEBIAN/control
sed -i '/^$/d' new/DEBIAN/conffiles # nFPM writes an empty line, which dpkg accepts but dpkg-deb rejects.
find new -name walbridge.yaml -exec sed -i '$a # new_key: 1' {} +
dpkg-deb -Znone --build new new.deb; apt-get install --yes ./new.deb`)
	require.Equal(t, config, h.Run(t, "cat "+configFile))
	require.NotEqual(t, pid, h.property(t, "MainPID"))
	h.awaitUpload(t)

	const leftovers = "find /etc /run/walbridge* /usr -name 'walbridge*' 2>/dev/null; grep -l '^walbridge$' /proc/*/comm 2>/dev/null"
	for _, before := range []string{"", "apt-get install --yes /shared/*.deb; systemctl enable --now walbridge.socket walbridge.service\n" +
		"systemctl mask --now walbridge.service walbridge.socket\n"} {
		h.Run(t, before+"apt-get purge --yes walbridge; systemctl unmask walbridge.service walbridge.socket")
		require.Empty(t, h.Run(t, "set +e; "+leftovers+"; true"), before)
		require.NotEmpty(t, h.Run(t, "ls /srv/walbridge/zone-a"), "the buckets remain")
	}
}

const (
	configFile = "/etc/walbridge/walbridge.yaml"
	journal    = "journalctl --sync; journalctl --output=cat --unit=walbridge.service"
	// identity replaces the broker, whose agent would supply it.
	identity = "WALBRIDGE_CLUSTER_ID=cluster WALBRIDGE_BROKER_ID=1 WALBRIDGE_LOCAL_ZONE=zone-a"
)

// host is a Debian system with a user kafka, and with the deb in /shared under its documented name. It has no procps,
// on which the package does not depend.
type host struct{ *sandbox.Sandbox }

func bootHost(t *testing.T) *host {
	t.Helper()
	deb := findFile(t, packages(t), "*.deb")
	installed := []string{"systemd-sysv", "dbus", "curl", "openssh-server", "sudo"}
	h := &host{sandbox.Start(t, sandbox.Config{Packages: installed, Init: []string{"/sbin/init"}})}
	t.Cleanup(func() {
		if t.Failed() {
			_, _ = h.Try(context.Background(), "journalctl --sync; journalctl >/shared/journal.log")
		}
	})
	require.NoError(t, os.Link(deb, filepath.Join(h.Dir, findInDocs(t, `apt install \./(\S+\.deb)`)[0])))
	h.await(t, "systemctl is-active multi-user.target", "active")
	h.Run(t, "useradd --system kafka; systemctl set-environment "+identity)
	return h
}

// install runs the documented installation with file:// buckets, and waits until the daemon accepts uploads.
func (h *host) install(t *testing.T) {
	t.Helper()
	h.Run(t, "cd /shared\n"+findInDocs(t, "(?s)```sh installed\n(apt install [^`]*systemctl enable[^`]*)```")[0])
	h.awaitUpload(t)
}

// await waits until a script succeeds, and its output contains want.
func (h *host) await(t *testing.T, script, want string) {
	t.Helper()
	fixture.Eventually(t, fmt.Sprintf("%s prints %q", script, want), func(ctx context.Context) error {
		out, err := h.Try(ctx, script)
		if err == nil && !strings.Contains(out, want) {
			return fmt.Errorf("output: %s", out)
		}
		return err
	})
}

func (h *host) property(t *testing.T, name string) string {
	t.Helper()
	return h.Run(t, "systemctl show walbridge.service -P "+name)
}

// upload returns nil if the daemon acknowledges an upload.
func (h *host) upload(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	conn, err := grpc.NewClient("unix://"+h.HostPath("/run/walbridge/walbridge.sock"), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = daemon.NewUpload([]byte("section")).Do(ctx, walbridgev1.NewWalServiceClient(conn))
	return err
}

func (h *host) awaitUpload(t *testing.T) {
	t.Helper()
	fixture.Eventually(t, "the daemon acknowledges an upload", h.upload)
}
