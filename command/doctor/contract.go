package doctor

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/config"
)

// This file has the checks that `walbridge trial` runs before it generates load. None of them needs a daemon.

// stepTimeout limits one check, and the deletion of its objects.
const stepTimeout = 20 * time.Second

var errInterrupted = errors.New("interrupted")

// CheckRoutes checks the network path to every bucket, as [Run] does. It sends no request to a bucket.
func CheckRoutes(ctx context.Context, c *config.Config) []backends.Finding {
	ck := &checker{config: c}
	wait := ck.startRouteChecks(ctx)
	wait()
	return ck.findings
}

// CheckBucket checks the permissions and settings of a zone's bucket, as [Run] does. Once it has started, it completes
// even if ctx is canceled, so that it can delete its test objects.
func CheckBucket(ctx context.Context, c *config.Config, z config.Zone) []backends.Finding {
	ck := &checker{config: c}
	err := runStep(ctx, func(ctx context.Context) error {
		ck.checkBucket(ctx, z)
		return nil
	})
	if err != nil {
		ck.fail("zone "+z.Name, remedyFor(err), "%v", err)
	}
	return ck.findings
}

// CheckContract checks the parts of the [backends.Bucket] contract that depend on the store, and stops at the first
// problem. The writer and the reader must be separate clients of the zone's bucket. It writes a few small objects below
// dir. After a problem, the caller must delete them.
func CheckContract(ctx context.Context, z config.Zone, writer, reader backends.Bucket, dir string) []backends.Finding {
	ck := &checker{}
	for _, s := range newProbe(writer, reader, dir).semantics() {
		check := "zone " + z.Name + ": " + s.name
		if err := runStep(ctx, s.run); err != nil {
			ck.fail(check, remedyFor(err), "%v", backends.RedactError(err, z.URL))
			break
		}
		ck.pass(check, "verified")
	}
	return ck.findings
}

// runStep calls f unless ctx is done. ctx does not cancel f, because a canceled write could create its object after the
// cleanup.
func runStep(ctx context.Context, f func(context.Context) error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("%w: %w", errInterrupted, context.Cause(ctx))
	}
	stepCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stepTimeout)
	defer cancel()
	return f(stepCtx)
}
