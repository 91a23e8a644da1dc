// Command ociarchive writes a multi-architecture container image as an OCI layout archive, without Docker or a base
// image. The output is reproducible.
package main

import (
	"archive/tar"
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

const usage = `Usage: ociarchive -name NAME:TAG -user UID:GID -entrypoint PATH FILE ARCH=DIR[,DIR...]...
Each directory becomes a layer. SOURCE_DATE_EPOCH sets all timestamps in the image.
Example: ociarchive -name walbridge:0.1.0 -entrypoint /usr/bin/walbridge walbridge.tar amd64=out/amd64 arm64=out/arm64
`

func main() {
	var config v1.Config
	flag.Usage = func() { fmt.Fprint(os.Stderr, usage) }
	name := flag.String("name", "", "the image's name and tag")
	flag.StringVar(&config.User, "user", "", "the user that runs the entry point")
	entrypoint := flag.String("entrypoint", "", "the path of the executable in the image")
	flag.Parse()
	_, tag, tagged := strings.Cut(*name, ":")
	if flag.NArg() < 2 || *entrypoint == "" || !tagged {
		flag.Usage()
		os.Exit(2)
	}
	config.Entrypoint = []string{*entrypoint}
	if err := run(flag.Arg(0), *name, tag, config, flag.Args()[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "ociarchive:", err)
		os.Exit(1)
	}
}

func run(file, name, tag string, config v1.Config, platforms []string) error {
	epoch, err := strconv.ParseInt(os.Getenv("SOURCE_DATE_EPOCH"), 10, 64)
	if err != nil {
		return fmt.Errorf("SOURCE_DATE_EPOCH: %w", err)
	}
	created := time.Unix(epoch, 0).UTC()
	index := mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	for _, platform := range platforms {
		arch, layerDirs, _ := strings.Cut(platform, "=")
		image, err := buildImage(arch, strings.Split(layerDirs, ","), config, created)
		if err != nil {
			return fmt.Errorf("%s: %w", arch, err)
		}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{
			Add: image, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: arch}},
		})
	}
	dir, err := os.MkdirTemp("", "oci")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	path, err := layout.Write(dir, empty.Index)
	if err != nil {
		return err
	}
	// Podman and skopeo read the tag; containerd reads the full name.
	names := map[string]string{
		"org.opencontainers.image.ref.name": tag, "io.containerd.image.name": "docker.io/library/" + name,
	}
	if err := path.AppendIndex(index, layout.WithAnnotations(names)); err != nil {
		return err
	}
	content, err := archive(dir, created)
	if err != nil {
		return err
	}
	return os.WriteFile(file, content, 0o644)
}

func buildImage(arch string, layerDirs []string, config v1.Config, created time.Time) (v1.Image, error) {
	image := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	image, err := mutate.ConfigFile(image, &v1.ConfigFile{
		OS: "linux", Architecture: arch, Config: config, Created: v1.Time{Time: created},
		RootFS: v1.RootFS{Type: "layers"},
	})
	if err != nil {
		return nil, err
	}
	for _, dir := range layerDirs {
		content, err := archive(dir, created)
		if err != nil {
			return nil, err
		}
		open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(content)), nil }
		layer, err := tarball.LayerFromOpener(open, tarball.WithMediaType(types.OCILayer), tarball.WithCompressedCaching)
		if err != nil {
			return nil, err
		}
		image, err = mutate.Append(image, mutate.Addendum{Layer: layer, History: v1.History{Created: v1.Time{Time: created}}})
		if err != nil {
			return nil, err
		}
	}
	return image, nil
}

// archive returns a deterministic tar of dir: sorted, owned by root, world-readable and with a fixed timestamp.
func archive(dir string, modified time.Time) ([]byte, error) {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || path == dir {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		name, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		header := &tar.Header{
			Name: filepath.ToSlash(name), ModTime: modified, Mode: 0o644, Typeflag: tar.TypeReg, Size: info.Size(),
		}
		switch {
		case d.IsDir():
			header.Name, header.Typeflag, header.Size, header.Mode = header.Name+"/", tar.TypeDir, 0, 0o755
		case !info.Mode().IsRegular():
			return fmt.Errorf("%s: not a regular file or directory", path)
		case info.Mode()&0o100 != 0:
			header.Mode = 0o755
		}
		if err := w.WriteHeader(header); err != nil || d.IsDir() {
			return err
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		_, err = io.Copy(w, f)
		return errors.Join(err, f.Close())
	})
	if err := errors.Join(err, w.Close()); err != nil {
		return nil, err
	}
	return out.Bytes(), nil
}
