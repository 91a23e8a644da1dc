package gcs_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/codes"

	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/gcs"
	"github.com/walbridge/walbridge/backends/gcs/gcstest"
	"github.com/walbridge/walbridge/command/recovery/recoverytest"
)

func TestConformanceOfRecovery(t *testing.T) {
	ops := map[faulty.Op]gcstest.Op{faulty.List: gcstest.List, faulty.Read: gcstest.Read}
	for _, bucket := range []string{"zonal", "regional"} {
		for _, code := range []codes.Code{codes.ResourceExhausted, codes.Unavailable} {
			t.Run(fmt.Sprint(bucket, ", ", code), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := start(t, gcstest.Options{InMemory: true})
					recoverytest.RunWithFailure(t, open(t, s, gcs.Options{Bucket: bucket}), func(op faulty.Op) func() {
						s.Inject(ops[op], slices.Repeat([]gcstest.Fault{{Code: code}}, 10_000)...)
						return s.Heal
					})
				})
			})
		}
	}
}
