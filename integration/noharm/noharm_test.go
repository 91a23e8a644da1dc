package noharm_test

import (
	"context"
	"testing"

	"github.com/walbridge/walbridge/integration/cases"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/noharm"
)

func TestNoHarm(t *testing.T) {
	cases.Test(t, func(ctx context.Context, dir string, try cases.Try) error {
		return noharm.Run(ctx, dir, kafka.Newest, try)
	})
}
