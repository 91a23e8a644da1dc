package image

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/walbridge/walbridge/integration/cases"
	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/hostile"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// configuration is that of every broker; the environment says which one it is.
const configuration = `cluster_id: cluster
zones:
  - {name: a, url: "file:///srv/a"}
  - {name: b, url: "file:///srv/b"}
  - {name: c, url: "file:///srv/c"}
`

// Run builds the images for the architectures, this machine's among them, and uses what is in them.
func Run(ctx context.Context, dir string, try cases.Try, architectures ...string) error {
	dists := []string{filepath.Join(dir, "1"), filepath.Join(dir, "2")}
	for _, dist := range dists {
		if err := Build(ctx, dist, architectures...); err != nil {
			return err
		}
	}
	try("reproducible", func() error { return same(dists[0], dists[1]) })
	try("daemon", func() error { return storesAndReads(ctx, dists[0], filepath.Join(dir, "d")) })
	try("agent", func() error { return copiesAgent(ctx, dists[0], filepath.Join(dir, "a")) })
	return ctx.Err()
}

// storesAndReads runs the daemon, copies a section through its socket, and reads it back.
func storesAndReads(ctx context.Context, dist, dir string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	i, err := Unpack(ctx, dist, "walbridge", runtime.GOARCH, dir)
	if err != nil {
		return err
	}
	// What a pod mounts into the container.
	if err := i.mount("run/walbridge", "srv/a", "srv/b", "srv/c", "etc/walbridge"); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(i.Root, "etc/walbridge/walbridge.yaml"), []byte(configuration), 0o644); err != nil {
		return err
	}
	p, err := process.Start(process.Spec{
		Name: "walbridge", Path: "chroot", Args: i.command("serve", "--config", "/etc/walbridge/walbridge.yaml"),
		Env: []string{"WALBRIDGE_BROKER_ID=7", "WALBRIDGE_LOCAL_ZONE=b"}, Log: filepath.Join(dir, "log"),
	})
	if err != nil {
		return err
	}
	defer p.Kill()
	conn, err := grpc.NewClient("unix://"+filepath.Join(i.Root, "run/walbridge/walbridge.sock"),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithConnectParams(grpc.ConnectParams{MinConnectTimeout: time.Second}))
	if err != nil {
		return err
	}
	defer conn.Close()
	section := []byte(strings.Repeat("section", 1000))
	var copied *walbridgev1.CopyLogSegmentDataResponse
	err = p.Await(ctx, "it stores a copy", func(ctx context.Context) (err error) {
		copied, err = hostile.HonestCopy(ctx, conn, "cluster", 7, section)
		return err
	})
	if err != nil {
		return err
	}
	fetched, err := fetch(ctx, conn, copied)
	if err != nil {
		return err
	}
	if string(fetched) != string(section) {
		return fmt.Errorf("read %d bytes that are not the %d that were stored", len(fetched), len(section))
	}
	return p.Stop(ctx)
}

func fetch(ctx context.Context, conn grpc.ClientConnInterface, copied *walbridgev1.CopyLogSegmentDataResponse) ([]byte, error) {
	stream, err := walbridgev1.NewWalServiceClient(conn).FetchLogSegment(ctx, &walbridgev1.FetchLogSegmentRequest{
		Extent: copied.GetExtent(), Range: &walbridgev1.EntryRange{Entry: copied.GetEntries()[0], EndPosition: 1 << 20},
	})
	if err != nil {
		return nil, err
	}
	var all []byte
	for {
		m, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return all, nil
		}
		if err != nil {
			return nil, err
		}
		all = append(all, m.GetChunk()...)
	}
}

// copiesAgent does what the init container does.
func copiesAgent(ctx context.Context, dist, dir string) error {
	i, err := Unpack(ctx, dist, "walbridge-agent", runtime.GOARCH, dir)
	if err != nil {
		return err
	}
	if err := i.mount("agent"); err != nil {
		return err
	}
	if out, err := exec.CommandContext(ctx, "chroot", i.command("copy-agent", "/agent")...).CombinedOutput(); err != nil {
		return fmt.Errorf("copy-agent: %w: %s", err, out)
	}
	built, err := artifact.AgentJar()
	if err != nil {
		return err
	}
	want, err := os.ReadFile(built)
	if err != nil {
		return err
	}
	got, err := os.ReadFile(filepath.Join(i.Root, "agent", "walbridge-agent.jar"))
	if err == nil && string(got) != string(want) {
		err = errors.New("copy-agent copied another jar than the one that was built")
	}
	return err
}

// mount makes folders that belong to the image's user, as volumes do. The user can write nowhere else.
func (i *Image) mount(folders ...string) error {
	if os.Getuid() != 0 {
		return fmt.Errorf("%w: chroot needs root", cases.ErrSkipped)
	}
	var uid, gid int
	if _, err := fmt.Sscanf(i.User, "%d:%d", &uid, &gid); err != nil || uid == 0 {
		return fmt.Errorf("the image's user is %q, want the numeric ids of a user other than root", i.User)
	}
	for _, folder := range folders {
		path := filepath.Join(i.Root, folder)
		if err := errors.Join(os.MkdirAll(path, 0o755), os.Chown(path, uid, gid)); err != nil {
			return err
		}
	}
	return nil
}

// command is the arguments of chroot that run the image's program.
func (i *Image) command(args ...string) []string {
	return append(append([]string{"--userspec=" + i.User, "--groups=", i.Root}, i.Entrypoint...), args...)
}
