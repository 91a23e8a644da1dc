package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/azure"
	"github.com/walbridge/walbridge/backends/gcs"
	"github.com/walbridge/walbridge/backends/s3"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/config"
)

// zones checks every zone, using it like the daemon. status is that of the running daemon, or nil.
func (e *examination) zones(ctx context.Context, status *walbridgev1.GetStatusResponse) {
	var last claim
	for _, z := range e.config.Buckets() {
		k, err := kindOf(z.URL)
		if err != nil {
			continue // The configuration was checked.
		}
		if k.examine(e, ctx, z) {
			last = later(last, e.others(ctx, z))
		}
	}
	e.oneDisk()
	e.oneDaemon(status, last)
	e.notReplaced(last)
}

func (e *examination) fileZone(ctx context.Context, z config.Zone) bool {
	if u, err := url.Parse(z.URL); err == nil {
		e.disk(z.Name, u.Path)
	}
	return e.zone(ctx, z, nil)
}

func (e *examination) gcsZone(ctx context.Context, z config.Zone) bool {
	return e.zone(ctx, z, func(b backends.Bucket) { e.rules("zone "+z.Name, b.(*gcs.Bucket).Rules()) })
}

func (e *examination) azureZone(ctx context.Context, z config.Zone) bool {
	check := "zone " + z.Name
	return e.zone(ctx, z, func(b backends.Bucket) {
		account, err := b.(*azure.Bucket).Account(ctx)
		if err != nil {
			e.fine(check, "the account's settings were not checked: %v", err)
			return
		}
		e.account(check, account)
	})
}

// account checks the settings of an Azure Storage account.
func (e *examination) account(check string, a azure.Account) {
	if !a.Premium {
		e.warn(check, "use a premium block blob account", "the account is of kind %s, which takes tens of milliseconds for a request", a.SKU)
	}
	if a.Keeps > 0 {
		e.warn(check, "switch soft delete for blobs off", "deleted objects are kept for %v and paid for", a.Keeps)
	}
}

// s3Zone uses the store's own diagnosis, which checks more than package backends can.
func (e *examination) s3Zone(ctx context.Context, z config.Zone) bool {
	o, err := s3.ParseURL(z.URL)
	if err != nil {
		e.wrong("zone "+z.Name, "correct the zone's url", "%v", err)
		return false
	}
	before := e.problems()
	verdicts := map[s3.Severity]verdict{s3.Fact: fine, s3.Warning: warning, s3.Problem: problem}
	for _, f := range s3.Diagnose(ctx, o, time.Duration(e.config.Retention)) {
		e.findings = append(e.findings, finding{Verdict: verdicts[f.Severity], Check: "zone " + z.Name + ": " + f.Check, Detail: f.Detail})
	}
	return e.problems() == before
}

// zone writes, reads, lists and deletes one small object, and reports whether that works. opened, if not nil, looks at the
// store before.
func (e *examination) zone(ctx context.Context, z config.Zone, opened func(backends.Bucket)) bool {
	check := "zone " + z.Name
	limit := time.Duration(e.config.Timeouts.Write)
	b, err := openZone(ctx, z.URL, slog.New(slog.DiscardHandler))
	if err != nil {
		e.wrong(check, "make sure that the bucket or directory exists and that the daemon's user can read and write it",
			"open %s: %v", config.Redact(z.URL), config.RedactError(err, z.URL))
		return false
	}
	defer b.Close()
	if opened != nil {
		opened(b)
	}
	name := e.config.ClusterID + "/doctor/" + ulid.Make().String()
	var times string
	slow := false
	for _, step := range roundTrip(b, name) {
		began := time.Now()
		bounded, cancel := context.WithTimeout(ctx, 5*limit)
		err := step.do(bounded)
		cancel()
		took := time.Since(began)
		if err != nil {
			_, _ = b.Delete(context.WithoutCancel(ctx), []string{name})
			e.wrong(check, advice(err), "%s %s: %v", step.name, name, err)
			return false
		}
		times += fmt.Sprintf(" %s %v,", step.name, took.Round(10*time.Microsecond))
		slow = slow || took > limit
	}
	if slow {
		e.warn(check, "find out why the store is slow, or raise timeouts.write", "works, but takes longer than timeouts.write, %v:%s", limit, times)
		return true
	}
	e.fine(check, "works:%s", times[:len(times)-1])
	return true
}

// rules checks the settings of a GCS bucket that delete or keep objects.
func (e *examination) rules(check string, r gcs.Rules) {
	const remove = "remove the rule: the daemon deletes what is not needed"
	for _, age := range r.Deletes {
		if retention := time.Duration(e.config.Retention); age < retention {
			e.wrong(check, remove, "a lifecycle rule deletes objects after %v, and they must live %v", age, retention)
		} else {
			e.warn(check, remove, "a lifecycle rule deletes objects after %v, also those that partitions with one replica still need", age)
		}
	}
	if r.Keeps > 0 {
		e.warn(check, "switch soft delete off", "deleted objects are kept for %v and paid for", r.Keeps)
	}
	if r.Versions {
		e.warn(check, "switch versioning off", "deleted objects are kept and paid for: the bucket has versions")
	}
}

// step is one operation in a zone.
type step struct {
	name string
	do   func(context.Context) error
}

func roundTrip(b backends.Bucket, name string) []step {
	content := []byte("walbridge doctor")
	var w backends.Writer
	return []step{
		{"create", func(ctx context.Context) (err error) {
			w, err = b.Create(ctx, name)
			return err
		}},
		{"append", func(ctx context.Context) error {
			err := w.Append(ctx, content, backends.Checksum(content))
			return errors.Join(err, w.Close(ctx))
		}},
		{"read", func(ctx context.Context) error {
			p := make([]byte, len(content))
			if err := b.ReadAt(ctx, name, p, 0); err != nil {
				return err
			}
			if !bytes.Equal(p, content) {
				return fmt.Errorf("read %q, wrote %q: %w", p, content, backends.ErrChecksum)
			}
			return nil
		}},
		{"list", func(ctx context.Context) error {
			for o, err := range b.List(ctx, name[:len(name)-ulid.EncodedSize-1]) {
				if err != nil {
					return err
				}
				if o.Name == name {
					return nil
				}
			}
			return fmt.Errorf("the new object is not listed: %w", backends.ErrNotFound)
		}},
		{"delete", func(ctx context.Context) error {
			deleted, err := b.Delete(ctx, []string{name})
			if err == nil && len(deleted) != 1 {
				err = errors.New("not confirmed")
			}
			return err
		}},
	}
}

func advice(err error) string {
	switch {
	case errors.Is(err, backends.ErrDenied):
		return "give the daemon's user or role this permission"
	case errors.Is(err, backends.ErrThrottled):
		return "the store throttles: reduce the load, or request a higher limit"
	case errors.Is(err, context.DeadlineExceeded):
		return "the zone does not answer in time: check its network and load"
	}
	return "repair the zone; the daemon works without it while the others form a quorum"
}
