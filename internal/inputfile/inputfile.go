// Package inputfile reads the files that a user names. Each kind has a size limit far above that of real files, so that a wrong path, such
// as that of a log or of a device, is refused before it can exhaust the memory. docs/limits.md states the limits.
package inputfile

import (
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"os"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Limit is the maximum size of a kind of file, in bytes.
type Limit int64

const (
	// YAML is for the daemon's configuration and for prices. It is low, because the parser is slow on large files.
	YAML Limit = 64 << 10
	// Settings is for properties, lists of subnets, latencies, credentials and certificates.
	Settings Limit = 16 << 20
	// Large is for reports and jars.
	Large Limit = 256 << 20
	// Nodes is for a list of nodes. A node takes about 20 KB, and Kubernetes supports 5,000 nodes.
	Nodes Limit = 512 << 20
)

func (l Limit) String() string {
	if l < 1<<20 {
		return fmt.Sprintf("%d KiB", l>>10)
	}
	return fmt.Sprintf("%d MiB", l>>20)
}

// Read is like os.ReadFile, but fails for a file that exceeds the limit. The file may be a pipe.
func Read(path string, limit Limit) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(NewReader(file, path, limit))
}

// ReadText is like [Read], and returns UTF-8 with Unix line endings. Windows writes a byte order mark, and its shell also UTF-16.
func ReadText(path string, limit Limit) ([]byte, error) {
	content, err := Read(path, limit)
	if err != nil {
		return nil, err
	}
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), content)
	return bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")), err
}

// ReadIn is like [Read], for a file in a directory.
func ReadIn(root *os.Root, name string, limit Limit) ([]byte, error) {
	file, err := root.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(NewReader(file, file.Name(), limit))
}

// NewReader returns a reader that fails once r has exceeded the limit, or at once if r is a file that does. Its error calls r by a name.
func NewReader(r io.Reader, name string, limit Limit) io.Reader {
	limited := &reader{r: r, name: name, limit: limit}
	if file, ok := r.(fs.File); ok {
		info, err := file.Stat()
		limited.isTooLarge = err == nil && info.Size() > int64(limit)
	}
	return limited
}

type reader struct {
	r          io.Reader
	name       string
	limit      Limit
	bytes      int64
	isTooLarge bool
}

func (r *reader) Read(p []byte) (n int, err error) {
	if !r.isTooLarge {
		n, err = r.r.Read(p)
		r.bytes += int64(n)
		r.isTooLarge = r.bytes > int64(r.limit)
	}
	if r.isTooLarge {
		return 0, fmt.Errorf("%s is larger than %v, the limit for this kind of file; check that it is the right one", r.name, r.limit)
	}
	return n, err
}
