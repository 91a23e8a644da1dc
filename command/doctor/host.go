package doctor

import (
	"errors"
	"io/fs"
	"net/url"
	"os"
	"os/user"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/walbridge/walbridge/server/daemon"
)

const (
	// minOpenFiles is the number of file descriptors that a daemon needs with the default limits.
	minOpenFiles = 4096

	// lowSpacePercent is the free space of a file:// bucket below which doctor warns.
	lowSpacePercent = 10
	// criticalSpacePercent is the free space below which doctor reports a problem.
	criticalSpacePercent = 3
	// lowInodesPercent is the share of free inodes below which doctor warns.
	lowInodesPercent = 5
)

// checkHost checks the user that runs doctor, the clock, and the limit on open files.
func (ck *checker) checkHost() {
	ck.checkUser()
	ck.checkClock()
	ck.checkOpenFiles()
}

func (ck *checker) checkUser() {
	self, err := user.Current()
	if err != nil {
		return
	}
	ck.pass("user", "checking as %s (uid %s, gid %s)", self.Username, self.Uid, self.Gid)
	if self.Uid == "0" {
		ck.warn("user", "run as the daemon's user: runuser -u walbridge -- walbridge doctor", "root bypasses permission checks")
	}
}

func (ck *checker) checkOpenFiles() {
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) != nil {
		return
	}
	// Go raises its soft limit to the hard limit, so only the hard limit matters.
	if limit.Max < minOpenFiles {
		ck.warn("open files", "set LimitNOFILE=65536 in the unit, or ulimit -n", "the limit is %d", limit.Max)
	} else {
		ck.pass("open files", "the limit is %d", limit.Max)
	}
}

// checkSocket checks the daemon's socket, and that its configured user and group exist.
func (ck *checker) checkSocket() {
	if _, err := daemon.LookupBrokerUID(ck.config.Socket); err != nil {
		ck.fail("socket", "create the user, or correct the name", "%v", err)
	}
	if ck.config.Socket.Group != "" {
		if _, err := daemon.LookupGroupID(ck.config.Socket.Group); err != nil {
			ck.fail("socket", "create the group, or correct socket.group", "%v", err)
		}
	}
	if u, err := url.Parse(ck.config.Listen); err == nil {
		ck.checkSocketFile(u.Path)
	}
}

func (ck *checker) checkSocketFile(path string) {
	const othersPermissions = 0o007
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		// The daemon creates the socket, but not its directory.
		if _, dirErr := os.Stat(filepath.Dir(path)); dirErr != nil {
			ck.fail("socket", "create the directory, or start the daemon with systemd", "parent directory: %v", dirErr)
		}
	case err != nil:
		ck.fail("socket", "give the daemon's user access to the directory", "%v", err)
	case info.Mode().Type() != fs.ModeSocket:
		ck.fail("socket", "remove it, or change listen", "%s exists and is not a socket", path)
	case info.Mode().Perm()&othersPermissions != 0:
		ck.fail("socket", "restart the daemon, or correct SocketMode= in walbridge.socket",
			"%s is accessible to all users: mode %04o", path, info.Mode().Perm())
	default:
		ck.pass("socket", "%s, mode %04o", path, info.Mode().Perm())
	}
}

// checkDisk checks the free space and inodes of a file:// bucket.
func (ck *checker) checkDisk(zone, dir string) {
	var disk unix.Statfs_t
	if err := unix.Statfs(dir, &disk); err != nil {
		return // The round trip reports this error.
	}
	check := "zone " + zone
	freeBytes := uint64(disk.Bavail) * uint64(disk.Bsize)
	freeMiB := freeBytes >> 20
	totalBlocks := max(float64(disk.Blocks), 1) // Some file systems report no blocks.
	freePercent := 100 * float64(disk.Bavail) / totalBlocks

	const remedy = "free disk space; writes to this zone fail when it is full"
	switch {
	case freePercent < criticalSpacePercent:
		ck.fail(check, remedy, "%s: %.1f %% free, %d MiB", dir, freePercent, freeMiB)
	case freePercent < lowSpacePercent:
		ck.warn(check, remedy, "%s: %.1f %% free, %d MiB", dir, freePercent, freeMiB)
	default:
		ck.pass(check, "%s: %.0f %% free, %d MiB", dir, freePercent, freeMiB)
	}
	if float64(disk.Ffree) < float64(disk.Files)*lowInodesPercent/100 {
		ck.warn(check, "delete files: every object needs an inode", "%s: %d of %d inodes free", dir, disk.Ffree, disk.Files)
	}
}

// checkSharedDisks warns if the file:// buckets of several zones share a file system.
func (ck *checker) checkSharedDisks() {
	zonesByDevice := map[uint64][]string{}
	for _, zone := range ck.config.Zones {
		if device, ok := deviceOf(zone.URL); ok {
			zonesByDevice[device] = append(zonesByDevice[device], zone.Name)
		}
	}
	for _, names := range zonesByDevice {
		if len(names) > 1 {
			ck.warn("zones", "use a separate file system in each availability zone",
				"%s share one file system, so they fail together", strings.Join(names, ", "))
		}
	}
}

// deviceOf returns the device that holds a file:// bucket. It returns false for other buckets, and for a missing directory.
func deviceOf(bucketURL string) (uint64, bool) {
	u, err := url.Parse(bucketURL)
	if err != nil || u.Scheme != "file" {
		return 0, false
	}
	var dir unix.Stat_t
	err = unix.Stat(u.Path, &dir)
	return uint64(dir.Dev), err == nil
}
