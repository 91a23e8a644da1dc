// Package image runs the container images as a container would: from nothing but the image's files, as the image's user.
package image

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/walbridge/walbridge/integration/harness/artifact"
)

// Build builds both images for the architectures into dist.
func Build(ctx context.Context, dist string, architectures ...string) error {
	root, err := artifact.Root()
	if err != nil {
		return err
	}
	tools := filepath.Join(root, ".cache", "bin")
	if _, err := os.Stat(filepath.Join(tools, "ociarchive")); errors.Is(err, os.ErrNotExist) {
		return &artifact.MissingError{What: "ociarchive", Command: "make tools"}
	}
	if _, err := artifact.AgentJar(); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, filepath.Join(root, "tools", "image"), append([]string{dist}, architectures...)...)
	cmd.Env = append(os.Environ(), "PATH="+tools+":"+os.Getenv("PATH"))
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("tools/image: %w: %s", err, out)
	}
	return nil
}

// Image is an image that was unpacked.
type Image struct {
	// Root is the folder with its files.
	Root string
	// User is UID:GID.
	User       string
	Entrypoint []string
}

type descriptor struct {
	Digest   string
	Platform struct{ Architecture string }
}

// Unpack unpacks the image of an architecture from the only archive in dist with that name, into dir. It checks every digest.
func Unpack(ctx context.Context, dist, name, architecture, dir string) (*Image, error) {
	archives, err := filepath.Glob(filepath.Join(dist, name+"-[0-9]*-oci.tar"))
	if err != nil || len(archives) != 1 {
		return nil, fmt.Errorf("want one archive of %s in %s, there are %q: %w", name, dist, archives, err)
	}
	layout, root := filepath.Join(dir, "layout"), filepath.Join(dir, "root")
	if err := errors.Join(os.MkdirAll(layout, 0o755), os.MkdirAll(root, 0o755)); err != nil {
		return nil, err
	}
	if err := untar(ctx, archives[0], layout); err != nil {
		return nil, err
	}
	var index struct{ Manifests []descriptor }
	if err := read(filepath.Join(layout, "index.json"), &index); err != nil {
		return nil, err
	}
	if len(index.Manifests) != 1 {
		return nil, fmt.Errorf("want one image in %s, there are %d", archives[0], len(index.Manifests))
	}
	if err := readBlob(layout, index.Manifests[0].Digest, &index); err != nil {
		return nil, err
	}
	for _, m := range index.Manifests {
		if m.Platform.Architecture == architecture {
			return unpack(ctx, layout, m.Digest, root)
		}
	}
	return nil, fmt.Errorf("%s has no image for %s", archives[0], architecture)
}

func unpack(ctx context.Context, layout, digest, root string) (*Image, error) {
	var manifest struct {
		Config descriptor
		Layers []descriptor
	}
	if err := readBlob(layout, digest, &manifest); err != nil {
		return nil, err
	}
	var about struct {
		Config struct {
			User       string
			Entrypoint []string
		}
	}
	if err := readBlob(layout, manifest.Config.Digest, &about); err != nil {
		return nil, err
	}
	for _, layer := range manifest.Layers {
		path, _, err := blob(layout, layer.Digest)
		if err != nil {
			return nil, err
		}
		if err := untar(ctx, path, root); err != nil {
			return nil, err
		}
	}
	return &Image{Root: root, User: about.Config.User, Entrypoint: about.Config.Entrypoint}, nil
}

func untar(ctx context.Context, archive, dir string) error {
	if out, err := exec.CommandContext(ctx, "tar", "-xf", archive, "-C", dir).CombinedOutput(); err != nil {
		return fmt.Errorf("unpack %s: %w: %s", archive, err, out)
	}
	return nil
}

func readBlob(layout, digest string, v any) error {
	_, content, err := blob(layout, digest)
	if err != nil {
		return err
	}
	return json.Unmarshal(content, v)
}

func blob(layout, digest string) (path string, content []byte, err error) {
	sum := strings.TrimPrefix(digest, "sha256:")
	path = filepath.Join(layout, "blobs", "sha256", sum)
	content, err = os.ReadFile(path)
	if is := sha256.Sum256(content); err == nil && hex.EncodeToString(is[:]) != sum {
		err = fmt.Errorf("%s has another checksum than its name", path)
	}
	return path, content, err
}

func read(path string, v any) error {
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(content, v)
}

// same reports the first file of a that b does not have, byte for byte.
func same(a, b string) error {
	files, err := filepath.Glob(filepath.Join(a, "*"))
	if err != nil || len(files) == 0 {
		return fmt.Errorf("nothing in %s: %w", a, err)
	}
	for _, file := range files {
		first, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		second, err := os.ReadFile(filepath.Join(b, filepath.Base(file)))
		if err != nil {
			return err
		}
		if !bytes.Equal(first, second) {
			return fmt.Errorf("two builds of %s differ", filepath.Base(file))
		}
	}
	return nil
}
