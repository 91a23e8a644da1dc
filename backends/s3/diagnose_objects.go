package s3

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/walbridge/walbridge/backends"
)

const (
	// probeCount is the number of objects with which each operation is measured.
	probeCount = 5
	probeBytes = 256 << 10
	// cleanupTimeout limits the deletion of the objects after a failure.
	cleanupTimeout = 2 * time.Second
)

// checkObjects writes, reads, lists and deletes a few objects, and checks the storage semantics that Walbridge relies on.
func (d *diagnosis) checkObjects(ctx context.Context) bool {
	dir := "doctor/" + ulid.MustNew(ulid.Now(), rand.Reader).String()
	content := make([]byte, probeBytes)
	_, _ = rand.Read(content) // It never fails.
	crc := backends.Checksum(content)
	names := make([]string, probeCount)
	for i := range names {
		names[i] = fmt.Sprintf("%s/%d", dir, i)
	}
	corruptName := dir + "/wrong"
	defer d.cleanUp(ctx, append(names, corruptName))

	write := func(name string) error { return d.writeObject(ctx, name, content, crc) }
	if !d.measure("write 256 KiB", putAction, names, write) {
		return false
	}
	d.expectRejection(conditionalWrites, write(names[0]))
	d.expectRejection(checksums, d.writeObject(ctx, corruptName, content, crc^1))
	if ctx.Err() != nil {
		return false
	}

	buffer := make([]byte, probeBytes)
	read := func(name string) error { return d.bucket.ReadAt(ctx, name, buffer, 0) }
	list := func(dir string) error { return d.listObjects(ctx, dir) }
	remove := func(name string) error {
		_, err := d.bucket.Delete(ctx, []string{name})
		return err
	}
	return d.measure("read 256 KiB", getAction, names, read) &&
		d.measure("list", listAction, []string{dir}, list) &&
		d.measure("delete", deleteAction, names, remove)
}

// cleanUp deletes the objects that may be left, even if ctx is done.
func (d *diagnosis) cleanUp(ctx context.Context, names []string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	_, _ = d.bucket.Delete(ctx, names)
}

// writeObject is like backends.Write, but takes the checksum, which may be wrong on purpose.
func (d *diagnosis) writeObject(ctx context.Context, name string, content []byte, crc uint32) error {
	w, err := d.bucket.Create(ctx, name)
	if err != nil {
		return err
	}
	appendErr := w.Append(ctx, content, crc)
	return errors.Join(appendErr, w.Close(ctx))
}

// listObjects checks that a listing of dir has all the objects that were just written.
func (d *diagnosis) listObjects(ctx context.Context, dir string) error {
	listed := 0
	for _, err := range d.bucket.List(ctx, dir) {
		if err != nil {
			return err
		}
		listed++
	}
	if listed < probeCount {
		return fmt.Errorf("lists %d of %d objects that were just written", listed, probeCount)
	}
	return nil
}

// measure runs an operation once for each name, and adds its latencies or its first error as a finding. action is the IAM
// action that the operation needs. measure reports whether all calls succeeded.
func (d *diagnosis) measure(check, action string, names []string, operation func(name string) error) bool {
	var latencies []time.Duration
	for _, name := range names {
		start := time.Now()
		err := operation(name)
		switch {
		case errors.Is(err, backends.ErrDenied):
			d.addDenied(check, action, err)
			return false
		case err != nil:
			d.add(backends.Problem, check, "%v", err)
			return false
		}
		latencies = append(latencies, time.Since(start))
	}
	slices.Sort(latencies)
	var millis []string
	for _, latency := range latencies {
		millis = append(millis, fmt.Sprintf("%.1f", float64(latency)/float64(time.Millisecond)))
	}
	d.add(backends.OK, check, "took %s ms", strings.Join(millis, ", "))
	return true
}

// safeguard is a feature of S3 that rejects an invalid write. Some S3-compatible servers ignore these features.
type safeguard struct {
	check, feature string
	// invalidWrite describes the write that must fail with wantErr.
	invalidWrite string
	wantErr      error
	// verdict, risk and remedy describe a server that accepts the write.
	verdict      backends.Verdict
	risk, remedy string
}

var (
	conditionalWrites = safeguard{
		check:        "conditional writes",
		feature:      "If-None-Match",
		invalidWrite: "a second write of the same name",
		wantErr:      backends.ErrExists,
		verdict:      backends.Problem,
		risk:         "two writers could overwrite each other's objects",
		remedy:       "upgrade the server, or use one that enforces If-None-Match",
	}
	checksums = safeguard{
		check:        "checksums",
		feature:      "CRC-32C",
		invalidWrite: "a write with a wrong checksum",
		wantErr:      backends.ErrChecksum,
		verdict:      backends.Warning, // Frames have their own checksums, so corrupt data is never served.
		risk:         "an upload that is corrupted in transit would be acknowledged, and noticed only when it is read",
		remedy:       "use an https endpoint, and run walbridge backup verify --read-data regularly",
	}
)

// expectRejection adds the finding for a safeguard, given the result of its invalid write.
func (d *diagnosis) expectRejection(s safeguard, writeErr error) {
	switch {
	case errors.Is(writeErr, s.wantErr):
		d.add(backends.OK, s.check, "%s is enforced", s.feature)
	case writeErr != nil:
		d.add(backends.Problem, s.check, "%s failed for another reason: %v", s.invalidWrite, writeErr)
	default:
		d.addWithRemedy(s.verdict, s.check, s.remedy, "%s was accepted, so %s", s.invalidWrite, s.risk)
	}
}
