//go:build integration

package daemon_test

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
	"github.com/walbridge/walbridge/integration/harness/testca"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// nobody is the uid and gid of an unprivileged user.
const nobody = 65534

func TestSocketLifecycle(t *testing.T) {
	t.Parallel()
	group := os.Getgid()
	if os.Getuid() == 0 {
		group = nobody
	}
	d := startDaemon(t, fmt.Sprintf("socket: {mode: \"0620\", group: %d}\n", group))
	require.Equal(t, fmt.Sprint("620 ", group), fixture.Run(t, "stat", "--printf=%a %g", d.Socket()))
	serveCommand(d).expect(t, 1, "another process serves")
	stopDaemon(t, d)
	require.NoFileExists(t, d.Socket())
}

func TestPeerCredentials(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("requires root to connect as another user")
	}
	// The repository may not be readable by other users.
	binary := filepath.Join(socketdir.New(t), "walbridge")
	fixture.Run(t, "install", "--mode=755", daemonBinary(t), binary)
	d := startDaemon(t, fmt.Sprintf("socket: {mode: \"0660\", group: %d, allow_users: [4711]}\n", nobody))
	statusAsNobody := func(exitCode int) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), binary, statusCommand(d.Target())...)
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
		out, err := cmd.CombinedOutput()
		require.Equal(t, exitCode, cmd.ProcessState.ExitCode(), "%v: %s", err, out)
	}
	statusAsNobody(1)
	awaitLog(t, d, "connection rejected", fmt.Sprintf(`peer="uid %d"`, nobody), "reason=not_allowed")

	editConfig(t, d, "allow_users: [4711]", fmt.Sprintf("allow_groups: [%d]", nobody))
	reload(t, d, "socket.allow_groups socket.allow_users")
	statusAsNobody(0)
}

func TestProfilesAreOnlyOnAdminSocket(t *testing.T) {
	t.Parallel()
	address := freeAddress(t)
	d := startDaemon(t, "metrics_listen: "+address)
	admin := &http.Client{Transport: unixTransport(d.AdminSocket())}
	require.Equal(t, "600", fixture.Run(t, "stat", "--printf=%a", d.AdminSocket()))
	require.Equal(t, http.StatusOK, httpStatus(t, admin, "http://admin/debug/pprof/goroutine?debug=1"))
	require.Equal(t, http.StatusOK, httpStatus(t, admin, "http://admin/metrics"))
	require.Equal(t, http.StatusOK, httpStatus(t, http.DefaultClient, "http://"+address+"/metrics"))
	require.Equal(t, http.StatusNotFound, httpStatus(t, http.DefaultClient, "http://"+address+"/debug/pprof/"))
}

func TestMutualTLS(t *testing.T) {
	t.Parallel()
	dir, address := t.TempDir(), freeAddress(t)
	serverCA, oldCA, newCA := testca.New(t), testca.New(t), testca.New(t)
	oldClient, newClient := oldCA.Issue(t, "broker"), newCA.Issue(t, "broker")
	installCertificates := func(commonName string, clientCA *testca.CA) {
		server := serverCA.Issue(t, commonName, "127.0.0.1")
		writeFile(t, dir+"/server.pem", server.CertPEM)
		writeFile(t, dir+"/server.key", server.KeyPEM)
		writeFile(t, dir+"/ca.pem", clientCA.CertPEM)
	}
	// connect makes an RPC and returns the common name of the server's certificate, or "rejected".
	connect := func(t *testing.T, client ...tls.Certificate) string {
		conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(credentials.NewTLS(&tls.Config{
			RootCAs: serverCA.Pool(), Certificates: client, MinVersion: tls.VersionTLS13,
		})))
		require.NoError(t, err)
		defer conn.Close()
		var server peer.Peer
		_, err = walbridgev1.NewWalServiceClient(conn).
			GetStatus(t.Context(), &walbridgev1.GetStatusRequest{}, grpc.Peer(&server))
		if err != nil {
			t.Log(err)
			return "rejected"
		}
		return server.AuthInfo.(credentials.TLSInfo).State.PeerCertificates[0].Subject.CommonName
	}
	installCertificates("old", oldCA)
	d := newDaemon(t, fmt.Sprintf("tls: {certificate: %[1]s/server.pem, key: %[1]s/server.key, ca: %[1]s/ca.pem}", dir))
	editConfig(t, d, d.Target(), "tcp://"+address)
	require.NoError(t, d.Launch())
	awaitLog(t, d, "msg=serving")

	t.Run("client authentication", func(t *testing.T) {
		require.Equal(t, "rejected", connect(t))
		require.Equal(t, "rejected", connect(t, newClient.TLS))
		require.Equal(t, "old", connect(t, oldClient.TLS))
	})
	t.Run("CLI flags", func(t *testing.T) {
		ca := "--cacert=" + writeFile(t, dir+"/server-ca.pem", serverCA.CertPEM)
		cert := "--cert=" + writeFile(t, dir+"/client.pem", oldClient.CertPEM)
		key := "--key=" + writeFile(t, dir+"/client.key", oldClient.KeyPEM)
		status := statusCommand("tcp://" + address)
		status.with(ca, cert, key).expect(t, 0, "broker 1 of cluster cluster")
		status.expect(t, 1, "--cacert, --cert and --key")
		status.with(ca).expect(t, 1, "pass --cert and --key")
		status.with(cert, key).expect(t, 1, "certificate") // The system roots do not include the test CA.
		status.with(ca, cert).expect(t, 2, "--cert and --key must be set together")
		status.with("--cacert", dir+"/client.key").expect(t, 2, "contains no certificate")
		doctorCommand(d).with(ca, cert, key).
			expect(t, 0, "responded in", "warning  certificates", "expires in", "renew the certificate")
		doctorCommand(d).expect(t, 0, "warning  daemon: not checked", "--cacert, --cert and --key")
	})
	t.Run("rotation", func(t *testing.T) {
		installCertificates("new", newCA)
		require.Equal(t, "rejected", connect(t, oldClient.TLS))
		require.Equal(t, "new", connect(t, newClient.TLS))

		writeFile(t, dir+"/server.key", "not a key")
		require.Equal(t, "new", connect(t, newClient.TLS))
		awaitLog(t, d, "keeping the current certificate", "tls.key")
	})
}
