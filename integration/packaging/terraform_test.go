//go:build integration && release

package packaging_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/fixture"
)

// TestTerraform validates and plans each module with the real provider's schema and validators. Only the calls to the
// cloud are mocked, in testdata/terraform. Each plan's output must be a valid configuration. On AWS and Google Cloud, it
// must have an archive, and the role must have every permission that the daemon uses on each bucket.
func TestTerraform(t *testing.T) {
	env := conda(t, "terraform=1.15.5",
		"terraform-provider-aws=6.46.0", "terraform-provider-google=7.33.0", "terraform-provider-azurerm=4.74.0")
	t.Setenv("TF_CLI_CONFIG_FILE", os.DevNull)
	t.Setenv("CHECKPOINT_DISABLE", "1") // no update check
	for _, cloud := range []string{"aws", "gcp", "azure"} {
		t.Run(cloud, func(t *testing.T) {
			dir := t.TempDir()
			fixture.Run(t, "cp", "-r", fixture.RepoPath(t, "deploy/"+cloud)+"/.", "testdata/terraform/"+cloud+"/.", dir)
			terraform := func(args ...string) string {
				return fixture.Run(t, filepath.Join(env, "bin/terraform"), append([]string{"-chdir=" + dir}, append(args, "-no-color")...)...)
			}
			terraform("fmt", "-check", "-diff")
			terraform("init", "-plugin-dir="+filepath.Join(env, "plugins"))
			require.NotContains(t, terraform("validate"), "Warning")

			log := terraform("test", "-verbose")
			outputs, grants := plannedOutput(log, "zones"), plannedOutput(log, "grants")
			require.NotEmpty(t, outputs)
			for run, zones := range outputs {
				t.Run(run, func(t *testing.T) {
					checkConfig(t, zones)
					if cloud != "azure" {
						checkBuckets(t, zones, grants[run], run != "relay_only")
					}
					if cloud != "aws" {
						return
					}
					for _, example := range []string{"example-statefulset", "example-strimzi"} {
						checkConfig(t, fixture.ReadFile(t, fixture.RepoPath(t, "deploy/kubernetes/"+example+"/daemon/walbridge.yaml"))+zones)
					}
				})
			}
			if cloud != "aws" {
				return
			}
			for _, host := range []string{"ec2", "eks"} {
				for region, buckets := range map[string]int{"three_express_zones": 3, "two_express_zones": 2, "no_express_zone": 1} {
					require.Equal(t, buckets, strings.Count(outputs[region+"_on_"+host], "url:"), "%s on %s", region, host)
				}
			}
		})
	}
}

// checkBuckets checks a configuration against the lines of the output `grants`, which testdata/terraform adds to the module.
func checkBuckets(t *testing.T, config, grants string, wantsArchive bool) {
	t.Helper()
	var parsed struct {
		Zones   []struct{ URL string }
		Archive string
	}
	require.NoError(t, yaml.Unmarshal([]byte(config), &parsed))
	require.Equal(t, wantsArchive, parsed.Archive != "", "whether there is an archive in:\n%s", config)
	granted := strings.Split(grants, "\n")
	require.NotEmpty(t, parsed.Zones)
	for _, zone := range parsed.Zones {
		assert.Subset(t, granted, requiredGrants(t, zone.URL))
	}
	if wantsArchive {
		assert.Subset(t, granted, requiredGrants(t, parsed.Archive))
	}
}

// plannedOutput returns an output of each plan in the log of `terraform test -verbose`, by the name of the run. The output
// must have several lines. It parses the text, because the JSON log repeats the provider's whole schema for every run. It
// omits the runs with bad input, whose plans are incomplete.
func plannedOutput(log, name string) map[string]string {
	// The groups are all lines of the output, and the first line's indentation.
	pattern := regexp.MustCompile(`(?s)\+ ` + name + ` += <<-EOT\n(( +).*?\n) +EOT\n`)
	outputs := map[string]string{}
	for _, section := range strings.Split(log, "\n  run \"")[1:] {
		run, _, _ := strings.Cut(section, `"`)
		match := pattern.FindStringSubmatch(section)
		if match == nil || strings.HasPrefix(run, "reject_") {
			continue
		}
		for line := range strings.Lines(match[1]) {
			outputs[run] += strings.TrimPrefix(line, match[2])
		}
	}
	return outputs
}

func checkConfig(t *testing.T, config string) {
	t.Helper()
	out, err := fixture.Walbridge(t, "config", "check", fixture.TempFile(t, config)).CombinedOutput()
	require.NoError(t, err, "%s\n%s", config, out)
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
