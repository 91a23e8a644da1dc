package protocols_test

import (
	"context"
	"testing"

	"github.com/walbridge/walbridge/integration/cases"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/protocols"
)

// The agent takes TLS out of the classes of each version of Kafka. `make e2e ONLY=relay` runs every case.
func TestProtocols(t *testing.T) {
	cases.Test(t, func(ctx context.Context, dir string, try cases.Try) error {
		return protocols.Run(ctx, dir, kafka.Mixed, true, try)
	})
}
