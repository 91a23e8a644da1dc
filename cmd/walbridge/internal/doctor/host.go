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

// minOpenFiles is the number of file descriptors that a daemon needs with the default limits.
const minOpenFiles = 4096

func (ck *checker) checkHost() {
	if self, err := user.Current(); err == nil {
		ck.pass("user", "checking as %s (uid %s, gid %s)", self.Username, self.Uid, self.Gid)
		if self.Uid == "0" {
			ck.warn("user", "run as the daemon's user: runuser -u walbridge -- walbridge doctor",
				"root bypasses permission checks")
		}
	}
	ck.checkClock()
	var files unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &files); err == nil {
		if files.Max < minOpenFiles {
			ck.warn("open files", "set LimitNOFILE=65536 in the unit, or ulimit -n", "the limit is %d", files.Max)
		} else {
			ck.pass("open files", "the limit is %d", files.Max)
		}
	}
}

// checkAccess checks the socket and its users and groups.
func (ck *checker) checkAccess() {
	if _, err := daemon.LookupBrokerUID(ck.config.Socket); err != nil {
		ck.fail("socket", "create the user, or correct the name", "%v", err)
	}
	if ck.config.Socket.Group != "" {
		if _, err := daemon.LookupGroupID(ck.config.Socket.Group); err != nil {
			ck.fail("socket", "create the group, or correct socket.group", "%v", err)
		}
	}
	u, err := url.Parse(ck.config.Listen)
	if err != nil {
		return
	}
	switch info, err := os.Stat(u.Path); {
	case err == nil && info.Mode().Type() != fs.ModeSocket:
		ck.fail("socket", "remove it, or change listen", "%s exists and is not a socket", u.Path)
	case err == nil && info.Mode().Perm()&0o007 != 0:
		ck.fail("socket", "restart the daemon, or correct SocketMode= in walbridge.socket",
			"%s is accessible to all users: mode %04o", u.Path, info.Mode().Perm())
	case err == nil:
		ck.pass("socket", "%s, mode %04o", u.Path, info.Mode().Perm())
	case errors.Is(err, fs.ErrNotExist):
		if _, err := os.Stat(filepath.Dir(u.Path)); err != nil {
			ck.fail("socket", "create the directory, or start the daemon with systemd", "parent directory: %v", err)
		}
	default:
		ck.fail("socket", "give the daemon's user access to the directory", "%v", err)
	}
}

// checkDisk checks the free space and inodes of a file:// bucket.
func (ck *checker) checkDisk(zone, dir string) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return // The round trip reports this error.
	}
	free := uint64(s.Bavail) * uint64(s.Bsize)
	percent := 100 * float64(s.Bavail) / max(float64(s.Blocks), 1)
	const remedy = "free disk space; writes to this zone fail when it is full"
	switch {
	case percent < 3:
		ck.fail("zone "+zone, remedy, "%s: %.1f %% free, %d MiB", dir, percent, free>>20)
	case percent < 10:
		ck.warn("zone "+zone, remedy, "%s: %.1f %% free, %d MiB", dir, percent, free>>20)
	default:
		ck.pass("zone "+zone, "%s: %.0f %% free, %d MiB", dir, percent, free>>20)
	}
	if s.Files > 0 && s.Ffree < s.Files/20 {
		ck.warn("zone "+zone, "delete files: every object needs an inode",
			"%s: %d of %d inodes free", dir, s.Ffree, s.Files)
	}
}

// checkSharedDisks warns if zones share a file system.
func (ck *checker) checkSharedDisks() {
	zones := map[uint64][]string{}
	for _, z := range ck.config.Zones {
		u, err := url.Parse(z.URL)
		var s unix.Stat_t
		if err == nil && u.Scheme == "file" && unix.Stat(u.Path, &s) == nil {
			zones[uint64(s.Dev)] = append(zones[uint64(s.Dev)], z.Name)
		}
	}
	for _, names := range zones {
		if len(names) > 1 {
			ck.warn("zones", "use a separate file system in each availability zone",
				"%s share one file system, so they fail together", strings.Join(names, ", "))
		}
	}
}
