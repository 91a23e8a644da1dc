package daemoncases_test

import (
	"context"
	"testing"

	"github.com/walbridge/walbridge/integration/cases"
	"github.com/walbridge/walbridge/integration/daemoncases"
	"github.com/walbridge/walbridge/integration/harness/daemon"
)

func TestCases(t *testing.T) {
	cases.Test(t, func(ctx context.Context, dir string, try cases.Try) error {
		binary, err := daemon.Build(ctx)
		if err != nil {
			return err
		}
		return daemoncases.Run(ctx, binary, dir, try)
	})
}
