package process

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Sockets returns the inode numbers of the process's open sockets, as in /proc/net/tcp. It requires Linux.
func Sockets(pid int) (inodes []string) {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid)) // The pattern is valid.
	for _, file := range files {
		target, _ := os.Readlink(file) // It may have been closed.
		if inode, ok := strings.CutPrefix(target, "socket:"); ok {
			inodes = append(inodes, strings.Trim(inode, "[]"))
		}
	}
	return inodes
}
