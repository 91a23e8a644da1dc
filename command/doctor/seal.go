package doctor

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/registry"
	"github.com/walbridge/walbridge/server/config"
)

// checkSealing checks the property that lets the daemon acknowledge a frame without reading the fence. b is the zone's
// bucket, and states that it can seal.
func (ck *checker) checkSealing(ctx context.Context, z config.Zone, b backends.Bucket) {
	check := "zone " + z.Name + ": sealing"
	err := runStep(ctx, func(ctx context.Context) error {
		restorer, err := registry.Open(ctx, z.URL, slog.New(slog.DiscardHandler))
		if err != nil {
			return err
		}
		defer restorer.Close()
		// A directory of its own keeps the seal away from the objects of a concurrent doctor.
		p := &probe{writer: b, reader: restorer, dir: testPrefix(ck.config) + "/seal-" + rand.Text()}
		defer func() { _ = runStep(context.WithoutCancel(ctx), p.deleteAll) }()
		return p.checkSeal(ctx)
	})
	if err != nil {
		ck.fail(check, remedyFor(err), "%v", err)
		return
	}
	ck.pass(check, "an open writer cannot append to a sealed object")
}

// checkSeal seals an object through the reader, as a restore does, while the writer has it open.
func (p *probe) checkSeal(ctx context.Context) error {
	content := []byte("walbridge doctor")
	name := p.newName()
	w, err := p.writer.Create(ctx, name)
	if err != nil {
		return err
	}
	defer w.Close(ctx)
	if err := w.Append(ctx, content, backends.Checksum(content)); err != nil {
		return err
	}
	if err := p.reader.Seal(ctx, p.dir); err != nil {
		return err
	}
	if w.Append(ctx, content, backends.Checksum(content)) == nil {
		return fmt.Errorf("%w: an append to %s succeeded after its seal, so a restore could miss acknowledged records", errViolation, name)
	}
	// An append that has failed for another reason, such as an outage, proves nothing.
	if err := p.expectContent(ctx, name, content, 0); err != nil {
		return err
	}
	return p.expectReadError(ctx, name, len(content)+1, backends.ErrRange)
}
