package file

import (
	"os"
	"syscall"
)

// fdatasync makes a file's content and length durable, but not its timestamps.
func fdatasync(f *os.File) error { return control(f, syscall.Fdatasync) }
