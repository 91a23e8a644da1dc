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
	// probes is how many objects of probeBytes each operation is measured with.
	probes     = 5
	probeBytes = 256 << 10
)

// objects writes, reads, lists and deletes a few objects, and checks the storage semantics that Walbridge relies on.
func (d *diagnosis) objects() bool {
	dir := "doctor/" + ulid.MustNew(ulid.Now(), rand.Reader).String()
	content := make([]byte, probeBytes)
	_, _ = rand.Read(content) // it never fails
	crc := backends.Checksum(content)
	names := make([]string, probes)
	for i := range names {
		names[i] = fmt.Sprintf("%s/%d", dir, i)
	}
	wrong := dir + "/wrong"
	defer func() { // also if an earlier request failed or timed out
		ctx, cancel := context.WithTimeout(context.WithoutCancel(d.ctx), 2*time.Second)
		defer cancel()
		_, _ = d.b.Delete(ctx, append(names, wrong))
	}()

	read := make([]byte, probeBytes)
	return d.measure("write 256 KiB", putAction, names, func(name string) error {
		return d.append(name, content, crc)
	}) &&
		d.checkSemantics(names[0], wrong, content, crc) &&
		d.measure("read 256 KiB", getAction, names, func(name string) error {
			return d.b.ReadAt(d.ctx, name, read, 0)
		}) &&
		d.measure("list", listAction, names[:1], func(string) error { return d.list(dir) }) &&
		d.measure("delete", deleteAction, names, func(name string) error {
			_, err := d.b.Delete(d.ctx, []string{name})
			return err
		})
}

func (d *diagnosis) append(name string, p []byte, crc uint32) error {
	w, err := d.b.Create(d.ctx, name)
	if err != nil {
		return err
	}
	return errors.Join(w.Append(d.ctx, p, crc), w.Close(d.ctx))
}

func (d *diagnosis) list(dir string) error {
	n := 0
	for _, err := range d.b.List(d.ctx, dir) {
		if err != nil {
			return err
		}
		n++
	}
	if n < probes {
		return fmt.Errorf("lists %d of %d objects that were just written", n, probes)
	}
	return nil
}

// measure runs one operation for each name and reports its latency.
func (d *diagnosis) measure(subject, action string, names []string, do func(name string) error) bool {
	var times []time.Duration
	for _, name := range names {
		start := time.Now()
		err := do(name)
		switch {
		case errors.Is(err, backends.ErrDenied):
			d.denied(subject, action, err)
			return false
		case err != nil:
			d.add(backends.Problem, subject, "%v", err)
			return false
		}
		times = append(times, time.Since(start))
	}
	slices.Sort(times)
	text := make([]string, len(times))
	for i, t := range times {
		text[i] = fmt.Sprintf("%.1f", float64(t)/float64(time.Millisecond))
	}
	d.add(backends.OK, subject, "took %s ms", strings.Join(text, ", "))
	return true
}

// checkSemantics checks that the server enforces If-None-Match and CRC-32C. Some S3-compatible servers ignore them.
func (d *diagnosis) checkSemantics(taken, wrong string, content []byte, crc uint32) bool {
	d.expectRejection(d.append(taken, content, crc), backends.ErrExists, "conditional writes", "If-None-Match",
		"a second write of the same name", "two writers could overwrite each other's objects")
	d.expectRejection(d.append(wrong, content, crc^1), backends.ErrChecksum, "checksums", "CRC-32C",
		"a write with a wrong checksum", "the server would store corrupt or truncated uploads")
	return context.Cause(d.ctx) == nil
}

// expectRejection reports whether an invalid write failed with the wanted error.
func (d *diagnosis) expectRejection(err, want error, check, feature, write, risk string) {
	switch {
	case errors.Is(err, want):
		d.add(backends.OK, check, "%s is enforced", feature)
	case err != nil:
		d.add(backends.Problem, check, "%s failed for another reason: %v", write, err)
	default:
		d.add(backends.Problem, check, "%s was accepted, so %s", write, risk)
		d.findings[len(d.findings)-1].Remedy = "upgrade the server, or use one that enforces " + feature
	}
}
