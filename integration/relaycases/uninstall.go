package relaycases

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/walbridge/walbridge/integration/harness/kafka"
)

// uninstalled is the last case: it leaves a stock cluster. A record may take as long as docs/operations.md says.
var uninstalled = event{name: "uninstalled", most: 5 * time.Second, do: uninstall}

// uninstall removes Walbridge in the steps of docs/operations.md.
func uninstall(ctx context.Context, r *rig) error {
	// Only the agent knows this setting of topics.
	const keptOut, enable = "remote.wal.storage.enable", "walbridge.relay.enable"
	private := r.topic + "-private"
	if err := r.bed.CreateTopic(ctx, private, 1, map[string]string{keptOut: "false"}); err != nil {
		return err
	}
	if err := r.bed.Relay(ctx, false); err != nil {
		return err
	}
	if err := kafka.ConfigureTopic(ctx, r.bed.Admin(), private, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: keptOut}); err != nil {
		return err
	}
	for _, z := range r.bed.Zones {
		if err := errors.Join(z.Uninstall(ctx), r.inSync(ctx)); err != nil {
			return fmt.Errorf("uninstall in %s: %w", z.Name, err)
		}
	}
	err := kafka.Configure(ctx, r.bed.Admin(), []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: enable}})
	// Stock brokers refuse every change of a topic that has a setting which they do not know.
	week := kadm.AlterConfig{Name: "retention.ms", Value: new("604800000")}
	return errors.Join(err, kafka.ConfigureTopic(ctx, r.bed.Admin(), private, week))
}
