package segment

import (
	"os"
	"sync"
	"time"
)

const (
	// maxOpenFiles limits the cached segment files.
	maxOpenFiles = 4096
	// openFileTTL is short, because an open file prevents unmounting, and keeps a deleted segment's disk space.
	openFileTTL = 5 * time.Second
)

// fileKey identifies the content of a segment file. After a topic is deleted and created again, or a log is truncated,
// the same path is another file, whose batches may look the same.
type fileKey struct {
	path, topicID string
	leaderEpoch   int32
}

// openFiles caches open segment files. The zero value is ready for concurrent use. A file may be closed while it is in
// use, which fails the read.
type openFiles struct {
	mu    sync.Mutex
	files map[fileKey]*os.File
}

// get returns nil if the file is not cached.
func (o *openFiles) get(key fileKey) *os.File {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.files[key]
}

// put takes ownership of f, and closes it within openFileTTL.
func (o *openFiles) put(key fileKey, f *os.File) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.files == nil {
		o.files = map[fileKey]*os.File{}
		time.AfterFunc(openFileTTL, o.closeAll)
	}
	if previous := o.files[key]; previous != nil || len(o.files) < maxOpenFiles {
		o.files[key], f = f, previous
	}
	_ = f.Close() // It may be nil.
}

func (o *openFiles) closeAll() {
	o.mu.Lock()
	files := o.files
	o.files = nil
	o.mu.Unlock()
	for _, f := range files {
		_ = f.Close()
	}
}
