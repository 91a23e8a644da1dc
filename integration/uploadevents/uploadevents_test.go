package uploadevents_test

import (
	"context"
	"os"
	"testing"

	"github.com/walbridge/walbridge/integration/cases"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/uploadevents"
)

func TestUploadEvents(t *testing.T) {
	// A version takes minutes: all but the newest are behind the variable.
	versions := []string{kafka.Newest}
	if os.Getenv("WALBRIDGE_VERSIONS") == "all" {
		versions = kafka.Versions()
	}
	for _, version := range versions {
		t.Run(version, func(t *testing.T) {
			cases.Test(t, func(ctx context.Context, dir string, try cases.Try) error {
				figures, err := uploadevents.Run(ctx, dir, version, try)
				t.Log(figures)
				return err
			})
		})
	}
}
