package testbed

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/walbridge/walbridge/integration/harness/artifact"
)

// StartAfterRestore starts the stopped broker like a host with the shipped systemd drop-in, whose unit also formats empty
// disks. It returns the output of the restore, which gets the additional flags.
func (z *Zone) StartAfterRestore(ctx context.Context, flags ...string) (output []byte, err error) {
	output, err = z.PrepareDisks(ctx, flags...)
	if err != nil {
		return output, err
	}
	return output, z.Broker.Start(ctx)
}

// PrepareDisks is [Zone.StartAfterRestore] without the start.
func (z *Zone) PrepareDisks(ctx context.Context, flags ...string) (output []byte, err error) {
	output, err = z.Restore(ctx, flags...)
	if err != nil {
		return output, err
	}
	return output, z.Broker.Format(ctx)
}

// Restore runs the command that the shipped systemd drop-in runs before a start, with the flags of the restore guide and
// the additional ones, which may replace --bootstrap-server. It returns the command's stdout.
func (z *Zone) Restore(ctx context.Context, flags ...string) ([]byte, error) {
	unit, err := readUnitSetting("kafka-restore.conf", "Requires")
	if err != nil {
		return nil, err
	}
	command, err := readUnitSetting(unit, "ExecStart")
	if err != nil {
		return nil, err
	}
	if err := z.Broker.WriteProperties(); err != nil {
		return nil, err
	}
	cluster := z.testbed.Cluster
	documented := []string{"--server-properties", z.Broker.PropertiesFile(), "--cluster-id", cluster.ID}
	if !slices.Contains(flags, "--bootstrap-server") {
		documented = append(documented, "--bootstrap-server", strings.Join(cluster.Addresses(), ","))
	}
	args := strings.Fields(command)[1:]
	i := slices.Index(args, "$RESTORE_FLAGS")
	if i < 0 {
		return nil, fmt.Errorf("%s does not use $RESTORE_FLAGS", unit)
	}
	return z.Daemon.Run(ctx, slices.Concat(args[:i], documented, flags, args[i+1:])...)
}

// readUnitSetting returns the value of a setting in a file of deploy/systemd.
func readUnitSetting(file, key string) (string, error) {
	root, err := artifact.Root()
	if err != nil {
		return "", err
	}
	content, err := os.ReadFile(filepath.Join(root, "deploy/systemd", file))
	if err != nil {
		return "", err
	}
	match := regexp.MustCompile(`(?m)^` + key + `=(.+)$`).FindSubmatch(content)
	if match == nil {
		return "", fmt.Errorf("%s has no %s", file, key)
	}
	return string(match[1]), nil
}
