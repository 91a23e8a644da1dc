//go:build integration

package drill_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/internal/sleep"
)

// firstBuild returns the build with which the source cluster starts. It is empty for the current one.
func (d *drill) firstBuild() artifact.Build {
	if !d.plan.upgrades {
		return artifact.Build{}
	}
	_, installErr := artifact.Install(d.t.Context(), "released")
	released, err := artifact.Released()
	require.NoError(d.t, errors.Join(installErr, err))
	return released
}

// upgrade follows the guide's section "Upgrade": first the daemons, and then the agents. The topics live on with the earlier build, and
// with one agent of each build. The commands are those of the current build from the start, because their hosts come first.
func (d *drill) upgrade() {
	ctx := d.t.Context()
	d.runRoundWithoutLoss()
	require.NoError(d.t, d.source.awaitInitialUploads(ctx))

	for _, z := range d.source.Zones {
		d.logf("the daemon of broker %d is upgraded", z.Broker.ID)
		require.NoError(d.t, z.Daemon.Upgrade(fixture.Deadline(d.t, patience)))
	}
	d.runApplications()

	for i, z := range d.source.Zones {
		if i > 0 {
			d.runRoundWithoutLoss()
		}
		require.NoError(d.t, awaitUpgradeAdvice(ctx, z))
		d.logf("the agent of broker %d is upgraded", z.Broker.ID)
		require.NoError(d.t, z.UpgradeAgent(fixture.Deadline(d.t, patience)))
		d.awaitInSync()
	}
	d.settle(d.lives) // The changelog's last step is to run verify.
}

// runRoundWithoutLoss gives each topic an event that needs no recovery, and leaves its backup running. What the earlier build makes
// of an accident is not for the current one to answer.
func (d *drill) runRoundWithoutLoss() {
	d.logf("a round without a loss begins")
	d.each(d.lives, func(l *life, ctx context.Context) error {
		if err := l.endTransaction(ctx); err != nil {
			return err
		}
		return l.undergoOneOf(ctx, append(l.routineEvents(), event{3, l.canTrim(), l.trim}))
	})
	d.runApplications()
}

// awaitUpgradeAdvice waits until status asks for a newer agent. That shows that a current daemon really runs beside an earlier agent.
func awaitUpgradeAdvice(ctx context.Context, z *testbed.Zone) error {
	return await.Until(ctx, patience, "status asks for a newer agent", func(ctx context.Context) error {
		status, err := z.Daemon.Run(ctx, "status") // It also fails for a lasting gap.
		if !strings.Contains(strings.Join(strings.Fields(string(status)), " "), "upgrade the agent") {
			return errors.Join(fmt.Errorf("%s", status), err, sleep.For(ctx, 500*time.Millisecond))
		}
		return nil
	})
}
