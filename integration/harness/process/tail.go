package process

import (
	"bytes"
	"fmt"
	"io"
	"os"
)

// tail returns the last lines of a log, indented, up to 4 KiB.
func tail(path string) []byte {
	f, err := os.Open(path)
	if err != nil {
		return fmt.Append(nil, err)
	}
	defer f.Close()
	const maxBytes = 4 << 10
	if size, seekErr := f.Seek(0, io.SeekEnd); seekErr == nil {
		_, _ = f.Seek(max(0, size-maxBytes), io.SeekStart)
	}
	b, err := io.ReadAll(io.LimitReader(f, maxBytes))
	if err != nil {
		return fmt.Append(nil, err)
	}
	const lines = 20
	all := bytes.Split(bytes.TrimRight(b, "\n"), []byte("\n"))
	all = all[max(0, len(all)-lines):]
	return append([]byte("    "), bytes.Join(all, []byte("\n    "))...)
}
