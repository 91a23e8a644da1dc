//go:build integration && release

package packaging_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/fixture"
)

// TestTerraform validates and plans each module with the real provider's schema and validators. Only the calls to the
// cloud are mocked, in testdata/terraform.
func TestTerraform(t *testing.T) {
	env := conda(t, "terraform=1.15.5",
		"terraform-provider-aws=6.46.0", "terraform-provider-google=7.33.0", "terraform-provider-azurerm=4.74.0")
	t.Setenv("TF_CLI_CONFIG_FILE", os.DevNull)
	t.Setenv("CHECKPOINT_DISABLE", "1") // no update check
	for _, cloud := range []string{"aws", "gcp", "azure"} {
		t.Run(cloud, func(t *testing.T) {
			dir := t.TempDir()
			fixture.Run(t, "cp", "-r", fixture.RepoPath(t, "deploy/"+cloud)+"/.", "testdata/terraform/"+cloud+".tftest.hcl", dir)
			terraform := func(args ...string) string {
				return fixture.Run(t, filepath.Join(env, "bin/terraform"), append([]string{"-chdir=" + dir}, append(args, "-no-color")...)...)
			}
			terraform("fmt", "-check", "-diff")
			terraform("init", "-plugin-dir="+filepath.Join(env, "plugins"))
			require.NotContains(t, terraform("validate"), "Warning")

			var event struct {
				Plan struct {
					Outputs struct{ Zones struct{ After string } } `json:"output_changes"`
				} `json:"test_plan"`
			}
			for line := range strings.Lines(terraform("test", "-json", "-verbose")) {
				require.NoError(t, json.Unmarshal([]byte(line), &event))
			}
			zones := event.Plan.Outputs.Zones.After
			out, err := fixture.Walbridge(t, "config", "check", fixture.TempFile(t, zones)).CombinedOutput()
			require.NoError(t, err, "the output zones:\n%s\n%s", zones, out)
			if cloud != "aws" {
				return
			}
			for _, example := range []string{"example-statefulset", "example-strimzi"} {
				config := fixture.ReadFile(t, fixture.RepoPath(t, "deploy/kubernetes/"+example+"/walbridge.yaml"))
				require.Contains(t, config, strings.TrimPrefix(zones, "zones:"), "%s must use the module's zones and buckets", example)
			}
		})
	}
}

// conda returns the directory of a cached environment with the conda-forge packages.
func conda(t *testing.T, packages ...string) string {
	t.Helper()
	return prepare(t, "integration/harness/conda/install", packages...)
}

// prepare runs a script that fills a directory, and returns the directory: the last line of its output.
func prepare(t *testing.T, script string, args ...string) string {
	t.Helper()
	out := strings.TrimSpace(fixture.Run(t, fixture.RepoPath(t, script), args...))
	return out[strings.LastIndexByte(out, '\n')+1:]
}
