package doctor

import (
	"fmt"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/backends/gcs/gcstest"
	"github.com/walbridge/walbridge/backends/registry"
	"github.com/walbridge/walbridge/server/config"
)

func TestCheckSealing(t *testing.T) {
	for name, tc := range map[string]struct {
		server   gcstest.Options
		problems int
		want     string
	}{
		"seals":            {want: "an open writer cannot append to a sealed object"},
		"keeps the stream": {gcstest.Options{KeepStreams: true}, 1, "succeeded after its seal"},
		"ignores the seal": {gcstest.Options{IgnoreFinalize: true}, 1, "the object is not finalized"},
	} {
		t.Run(name, func(t *testing.T) {
			tc.server.Zonal = []string{"rapid"}
			server, err := gcstest.Start(tc.server)
			require.NoError(t, err)
			defer server.Stop()
			t.Setenv("STORAGE_EMULATOR_HOST_GRPC", server.Address())
			zone := config.Zone{Name: "a", URL: "gs://rapid"}

			findings := CheckBucket(t.Context(), config.Default(), zone)
			require.Equal(t, tc.problems, CountProblems(findings), findings)
			require.Contains(t, fmt.Sprint(findings), tc.want)

			b, err := registry.Open(t.Context(), zone.URL, slog.New(slog.DiscardHandler))
			require.NoError(t, err)
			defer b.Close()
			names, err := backendtest.Names(t.Context(), b, "")
			require.NoError(t, err)
			require.Empty(t, names)
		})
	}
}
