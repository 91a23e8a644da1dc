//go:build integration && release

package packaging_test

import (
	"encoding/json"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/netns"
)

// allowSSH makes the sandbox stand for all hosts of the guide. They then share the names of their units, so their commands take turns.
const allowSSH = `echo 127.0.0.1 "$HOSTNAME" broker-1 host-{a,b,c} >>/etc/hosts
useradd --create-home --password '*' admin
echo 'admin ALL=NOPASSWD: ALL' >/etc/sudoers.d/admin
runuser -u admin -- bash -ec 'cd; mkdir .ssh; cd .ssh
  ssh-keygen -q -t ed25519 -N "" -f id_ed25519
  cp id_ed25519.pub authorized_keys
  echo host-a,host-b,host-c "$(cat /etc/ssh/ssh_host_ed25519_key.pub)" >known_hosts'
printf 'UsePAM no\nForceCommand flock . bash -c "$SSH_ORIGINAL_COMMAND"\n' >/etc/ssh/sshd_config.d/test.conf
systemctl restart ssh`

// testSharedReplay runs the replay guide's loop as an unprivileged user, with a stored backup of two brokers and a fake target cluster.
func testSharedReplay(t *testing.T, h *host) {
	var objects map[string][]byte
	backup := fixture.ReadFile(t, fixture.RepoPath(t, "command/recovery/testdata/bucket-0.1.0-copies.json"))
	require.NoError(t, json.Unmarshal([]byte(backup), &objects))
	for name, content := range objects {
		path := filepath.Join(h.Dir, "backup", name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		require.NoError(t, os.WriteFile(path, content, 0o644))
	}
	h.Run(t, `systemctl stop walbridge; systemctl unset-environment WALBRIDGE_{CLUSTER_ID,BROKER_ID,LOCAL_ZONE}
for zone in /srv/walbridge/zone-?; do rm -r $zone/*; cp -r /shared/backup/* $zone; done
chown -R walbridge: /srv/walbridge
`+allowSSH)
	loop := findInDocs(t, "(?s)```text\n(run=[^`]*--finish[^`]*)```")[0]
	require.NoError(t, os.WriteFile(h.HostPath("/home/admin/loop"), []byte(loop), 0o644))
	const run = "runuser -u admin -- bash </home/admin/loop" // As in a terminal, the commands are on the standard input.

	_, err := h.Try(t.Context(), run)
	require.ErrorContains(t, err, "walbridge: cluster at broker-1:9092", "the failed units must not block the next try")

	network, err := netns.Open(h.HostPath("/proc/1/ns/net"), "127.0.0.1")
	require.NoError(t, err)
	listen := func(string, string) (net.Listener, error) { return network.Listen(9092) }
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.ListenFn(listen))
	require.NoError(t, err)
	defer cluster.Close()
	require.Contains(t, h.Run(t, run), "The shards have replayed 10 records to 2 topics.")
	require.Equal(t, "compact", *cluster.TopicInfo("table").Configs["cleanup.policy"])
	h.await(t, "journalctl --sync; journalctl --unit walbridge-replay", "Replayed 10 records")
}
