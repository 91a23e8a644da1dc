//go:build integration

package daemon_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/rpc"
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

// dialAs connects with a user's credentials, and as a member of the socket's group.
func dialAs(t *testing.T, uid uintptr, socket string) *grpc.ClientConn {
	dial := func(context.Context, string) (conn net.Conn, err error) {
		done := make(chan struct{})
		go func() {
			defer close(done)
			runtime.LockOSThread() // The raw calls change only this thread, which ends with the goroutine.
			_, _, _ = syscall.RawSyscall(syscall.SYS_SETRESGID, nobody, nobody, nobody)
			_, _, _ = syscall.RawSyscall(syscall.SYS_SETRESUID, uid, uid, uid)
			conn, err = net.Dial("unix", socket)
		}()
		<-done
		return conn, err
	}
	conn, err := grpc.NewClient("passthrough:///daemon", grpc.WithContextDialer(dial), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn
}

// TestSocketAuthorization calls every method of the daemon as the broker, as root and as a monitoring user.
func TestSocketAuthorization(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("requires root to connect as another user")
	}
	const broker, getStatus = 4711, walbridgev1.AdminService_GetStatus_FullMethodName
	d := startDaemon(t, fmt.Sprintf("socket: {mode: \"0660\", group: %d, broker_user: \"%d\"}\n", nobody, broker))
	call := func(ctx context.Context, conn *grpc.ClientConn, method string) codes.Code {
		return status.Code(conn.Invoke(ctx, method, &emptypb.Empty{}, &emptypb.Empty{}))
	}
	var methods []string
	files := []protoreflect.FileDescriptor{
		walbridgev1.File_walbridge_v1_wal_proto, walbridgev1.File_walbridge_v1_agent_proto, walbridgev1.File_walbridge_v1_admin_proto,
	}
	for _, file := range files {
		service := file.Services().Get(0)
		for i := range service.Methods().Len() {
			methods = append(methods, fmt.Sprintf("/%s/%s", service.FullName(), service.Methods().Get(i).Name()))
		}
	}
	ctx := fixture.Deadline(t, 2*time.Minute)
	for _, uid := range []uintptr{nobody, broker, 0} {
		conn := dialAs(t, uid, d.Socket())
		for _, method := range methods {
			code := call(ctx, conn, method)
			require.NotEqual(t, codes.Unavailable, code, "uid %d calls %s", uid, method)
			require.Equal(t, uid == nobody && method != getStatus, code == codes.PermissionDenied, "uid %d calls %s: %v", uid, method, code)
		}
	}
	monitor := dialAs(t, nobody, d.Socket())
	require.Equal(t, codes.OK, call(ctx, monitor, getStatus))
	require.Equal(t, codes.OK, call(ctx, monitor, "/grpc.health.v1.Health/Check"))
	require.Equal(t, codes.PermissionDenied, call(metadata.AppendToOutgoingContext(ctx, rpc.BrokerKey, ""), monitor, getStatus),
		"a status request must not set the daemon's identity")

	editConfig(t, d, fmt.Sprintf(`"%d"`, broker), fmt.Sprintf(`"%d"`, nobody))
	reload(t, d, "socket.broker_user")
	const report = walbridgev1.AgentService_ReportAgent_FullMethodName
	require.Equal(t, codes.PermissionDenied, call(ctx, dialAs(t, broker, d.Socket()), report))
	require.NotEqual(t, codes.PermissionDenied, call(ctx, dialAs(t, nobody, d.Socket()), report))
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

// The daemon authorizes its clients by their peer credentials, which a TCP socket does not have.
func TestInheritedTCPSocketIsRejected(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	socket, err := l.(*net.TCPListener).File()
	require.NoError(t, err)
	defer socket.Close()
	cmd := exec.CommandContext(fixture.Deadline(t, time.Minute), "sh", "-c", `LISTEN_PID=$$ LISTEN_FDS=1 exec "$@"`, "sh", daemonBinary(t))
	cmd.Args, cmd.ExtraFiles = append(cmd.Args, serveCommand(newDaemon(t, ""))...), []*os.File{socket}
	out, _ := cmd.CombinedOutput()
	require.Equal(t, 2, cmd.ProcessState.ExitCode(), "%s", out)
	require.Contains(t, string(out), "set ListenStream= in walbridge.socket to the path of a Unix socket")
}
