package daemoncases_test

import (
	"context"
	"testing"

	"github.com/walbridge/walbridge/integration/cases"
	"github.com/walbridge/walbridge/integration/daemoncases"
	"github.com/walbridge/walbridge/integration/harness/artifact"
)

func TestCases(t *testing.T) {
	cases.Test(t, func(ctx context.Context, dir string, try cases.Try) error {
		binary, err := artifact.Daemon()
		if err != nil {
			return err
		}
		return daemoncases.Run(ctx, binary, dir, try)
	})
}
