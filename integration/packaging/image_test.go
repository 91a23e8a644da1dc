//go:build integration

package packaging_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/walbridge/walbridge/integration/harness/daemon"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/rpc/agenttest"
)

// The images run in a chroot that contains only their own files, as their non-root user.
func TestImages(t *testing.T) {
	t.Parallel()
	dist := packages(t)
	buildRelease(t, "image", dist, runtime.GOARCH)
	t.Run("daemon", func(t *testing.T) {
		image := unpackImage(t, dist, "walbridge", runtime.GOARCH)
		checkLicenses(t, image.root)
		image.addVolumes(t, "run/walbridge", "srv/a", "srv/b", "srv/c", "etc/walbridge")
		image.addVolumes(t, "srv/a/.walbridge", "srv/b/.walbridge", "srv/c/.walbridge")
		const config = "/etc/walbridge/walbridge.yaml"
		require.NoError(t, os.WriteFile(image.root+config, []byte(`cluster_id: cluster
zones: [{name: a, url: "file:///srv/a"}, {name: b, url: "file:///srv/b"}, {name: c, url: "file:///srv/c"}]
`), 0o644))
		p, err := process.Start(process.Spec{
			Name: "walbridge", Path: "chroot", Args: image.chrootArgs("serve", "--config", config),
			Env: []string{"WALBRIDGE_BROKER_ID=7", "WALBRIDGE_LOCAL_ZONE=b"}, Log: image.root + "/walbridge.log",
		})
		require.NoError(t, err)
		t.Cleanup(p.Kill)
		conn, err := grpc.NewClient("unix://"+image.root+"/run/walbridge/walbridge.sock",
			grpc.WithTransportCredentials(insecure.NewCredentials()))
		require.NoError(t, err)
		defer conn.Close()

		client, section := agenttest.NewClient(conn), bytes.Repeat([]byte("section"), 1000)
		var stored *walbridgev1.CopyLogSegmentDataResponse
		fixture.Eventually(t, "the daemon accepts an upload", func(ctx context.Context) error {
			require.NoError(t, p.ExitErr())
			stored, err = daemon.NewUpload(section).Do(ctx, client)
			return err
		})
		fetched, err := client.Fetch(t.Context(), agenttest.Whole(stored.GetLocation(), stored.GetSections()[0]))
		require.NoError(t, err)
		require.Equal(t, section, fetched)
		require.NoError(t, p.Stop(t.Context()))
	})
	t.Run("agent init container", func(t *testing.T) {
		image := unpackImage(t, dist, "walbridge-agent", runtime.GOARCH)
		image.addVolumes(t, "agent")
		fixture.Run(t, "chroot", image.chrootArgs("copy-agent", "/agent")...)
		fixture.Run(t, "cmp", dist+"/walbridge-agent.jar", image.root+"/agent/walbridge-agent.jar")
	})
}

// ociImage is an unpacked image and its OCI configuration.
type ociImage struct {
	root   string
	Config struct {
		User       string
		Entrypoint []string
	}
}

// unpackImage extracts one platform's image from its OCI archive in dist, verifying every digest.
func unpackImage(t *testing.T, dist, name, architecture string) ociImage {
	t.Helper()
	type descriptor struct {
		Digest   string
		Platform struct{ Architecture string }
	}
	layout := t.TempDir()
	fixture.Run(t, "tar", "-xf", findFile(t, dist, name+"-[0-9]*-oci.tar"), "-C", layout)
	blobPath := func(d descriptor) string {
		path := filepath.Join(layout, "blobs", strings.Replace(d.Digest, ":", "/", 1))
		require.Equal(t, d.Digest, fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(fixture.ReadFile(t, path)))))
		return path
	}
	decode := func(path string, v any) { require.NoError(t, json.Unmarshal([]byte(fixture.ReadFile(t, path)), v)) }

	var archive, index struct{ Manifests []descriptor }
	decode(filepath.Join(layout, "index.json"), &archive)
	require.Len(t, archive.Manifests, 1)
	decode(blobPath(archive.Manifests[0]), &index)
	i := slices.IndexFunc(index.Manifests, func(d descriptor) bool { return d.Platform.Architecture == architecture })
	require.GreaterOrEqual(t, i, 0, "%s has no image for %s", name, architecture)
	var manifest struct {
		Config descriptor
		Layers []descriptor
	}
	decode(blobPath(index.Manifests[i]), &manifest)
	image := ociImage{root: socketdir.New(t)}
	decode(blobPath(manifest.Config), &image)
	require.Regexp(t, `^[1-9]\d*:\d+$`, image.Config.User, "want a numeric non-root user")
	for _, layer := range manifest.Layers {
		fixture.Run(t, "tar", "-xf", blobPath(layer), "-C", image.root)
	}
	return image
}

// addVolumes creates the only directories that the image's user can write to.
func (i ociImage) addVolumes(t *testing.T, dirs ...string) {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("requires root for chown and chroot")
	}
	for _, dir := range dirs {
		require.NoError(t, os.MkdirAll(filepath.Join(i.root, dir), 0o755))
		fixture.Run(t, "chown", i.Config.User, filepath.Join(i.root, dir))
	}
}

func (i ociImage) chrootArgs(args ...string) []string {
	return slices.Concat([]string{"--userspec=" + i.Config.User, "--groups=", i.root}, i.Config.Entrypoint, args)
}
