package quorum

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/internal/backoff"
	"github.com/walbridge/walbridge/internal/sleep"
)

// patientBackoff separates the attempts within Options.Patience.
var patientBackoff = backoff.Exponential{Initial: 100 * time.Millisecond, Max: 4 * time.Second}

// withPatience repeats an idempotent operation for Options.Patience, for as long as its failure may be temporary.
func (b *Bucket) withPatience(ctx context.Context, attempt func() error) error {
	var giveUpAt time.Time
	for failures := 1; ; failures++ {
		err := attempt()
		if !isTemporary(err) || b.checkOpen(ctx) != nil {
			return err
		}
		if failures == 1 {
			giveUpAt = time.Now().Add(b.opts.Patience)
		}
		if !time.Now().Before(giveUpAt) {
			return err
		}
		if sleepErr := sleep.For(ctx, patientBackoff.Jittered(failures)); sleepErr != nil {
			return fmt.Errorf("%w; last attempt: %w", sleepErr, err)
		}
	}
}

// withPatientReadQuorum is withReadQuorum within withPatience. It returns the error of read's last call if that was conclusive.
func (b *Bucket) withPatientReadQuorum(ctx context.Context, operation string, read func(awaitAll bool) ([]*zone, error)) error {
	return b.withPatience(ctx, func() error {
		done, err := b.pace(ctx)
		if err != nil {
			return fmt.Errorf("quorum: %s: %w", operation, err)
		}
		defer done()
		var readErr error
		quorumErr := b.withReadQuorum(ctx, operation, func(awaitAll bool) (responded []*zone) {
			responded, readErr = read(awaitAll)
			return responded
		})
		return cmp.Or(quorumErr, readErr)
	})
}

// isTemporary reports whether an operation has failed without a result, and whether one of its zones may yet recover.
func isTemporary(err error) bool {
	f, isFailure := errors.AsType[*failure](err)
	if !isFailure || isObjectError(err) || backends.IsPermanent(err) {
		return false
	}
	return slices.ContainsFunc(f.zones, func(zoneErr error) bool {
		return zoneErr != nil && !isObjectError(zoneErr) && !backends.IsPermanent(zoneErr) && !errors.Is(zoneErr, errUnsealed)
	})
}

// mayMoreZonesRespond reports whether a zone that is not among those that have responded may yet recover.
func (b *Bucket) mayMoreZonesRespond(responded []*zone) bool {
	return slices.ContainsFunc(b.zones, func(z *zone) bool {
		return !slices.Contains(responded, z) && !z.hasFailedPermanently.Load() && !z.isUnsealed.Load()
	})
}
