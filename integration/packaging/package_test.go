//go:build integration

package packaging_test

import (
	"debug/buildinfo"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
)

func TestPackage(t *testing.T) {
	t.Parallel()
	root := unpackDeb(t)
	binary, config := root+"/usr/bin/walbridge", root+"/usr/share/walbridge/walbridge.yaml"
	t.Run("contents", func(t *testing.T) {
		findFile(t, packages(t), "*.rpm")
		archive := fixture.Run(t, "tar", "-tf", findFile(t, packages(t), "*.tar.gz"))
		assert.Regexp(t, `(?m)/walbridge$`, archive)
		assert.Regexp(t, `(?m)/NOTICE$`, archive)
		assert.Contains(t, archive, "/THIRD-PARTY-NOTICES.txt")
		runScript(t, packages(t), "grep -v oci.tar SHA256SUMS | sha256sum --check --strict")
		for _, file := range []string{
			"lib/systemd/system/walbridge.service", "lib/systemd/system/walbridge.socket",
			"lib/systemd/system/walbridge-exporter.service",
			"lib/systemd/system/walbridge-restore.service", "share/walbridge/kafka-restore.conf",
			"lib/sysusers.d/walbridge.conf", "lib/tmpfiles.d/walbridge.conf",
			"share/man/man1/walbridge.1.gz", "share/man/man1/walbridge-serve.1.gz",
			"share/bash-completion/completions/walbridge", "share/zsh/vendor-completions/_walbridge",
			"share/fish/vendor_completions.d/walbridge.fish",
		} {
			assert.FileExists(t, filepath.Join(root, "usr", file))
		}
		checkLicenses(t, root)
	})
	// A scanner has generated the SBOM from the binary and the jar.
	t.Run("SBOM", func(t *testing.T) {
		sbom := fixture.ReadFile(t, root+"/usr/share/doc/walbridge/sbom.cdx.json")
		require.True(t, json.Valid([]byte(sbom)))
		for _, library := range []string{
			"golang/google.golang.org/grpc", "golang/stdlib", "maven/io.grpc/grpc-core", "maven/io.netty/netty-codec-http2",
			"maven/com.google.protobuf/protobuf-java", "maven/com.google.guava/guava", "maven/net.bytebuddy/byte-buddy",
		} {
			assert.True(t, strings.Contains(sbom, `"pkg:`+library+"@"), "the SBOM lacks %s", library)
		}
	})
	t.Run("documentation", func(t *testing.T) {
		dir := root + "/usr/share/doc/walbridge"
		for path := range readDocs(t) {
			assert.FileExists(t, filepath.Join(dir, path))
		}
		relativeLink := regexp.MustCompile(`\]\(([^)#:]+)(#[^)]*)?\)`)
		sourceCode := regexp.MustCompile(`^(agent|backends|java-shim|pool|server)(/|$)`)
		for path, text := range readMarkdown(t, dir, ".") {
			for _, link := range relativeLink.FindAllStringSubmatch(text, -1) {
				if path == "README.md" && sourceCode.MatchString(link[1]) {
					continue // The README links to the code, which no package includes.
				}
				_, err := os.Stat(filepath.Join(dir, filepath.Dir(path), link[1]))
				assert.NoError(t, err, "%s links to a file that tools/package does not include", path)
			}
		}
	})
	t.Run("example configuration", func(t *testing.T) {
		require.Contains(t, fixture.Run(t, binary, "config", "check", config), "ok, 3 zones")
	})
	t.Run("agent version matches daemon", func(t *testing.T) {
		// The exit code is 1 because the daemon is not running.
		absent := fixture.TempFile(t, `{listen: "unix:///nonexistent", zones: [{name: a, url: "file:///nonexistent"}]}`)
		out, _ := exec.CommandContext(t.Context(), binary, "doctor", "--verbose", "--config", absent,
			"--agent", root+"/usr/share/walbridge/walbridge-agent.jar").CombinedOutput()
		require.Contains(t, string(out), documentedVersion(t)+", matching the daemon")
	})
	t.Run("documented javaagent option", func(t *testing.T) {
		for _, option := range findInDocs(t, `KAFKA_OPTS=(-javaagent:/usr/[^\s\x60]+)`) {
			fixture.Run(t, "java", strings.Replace(option, ":", ":"+root, 1), "-version")
		}
	})
}

// checkLicenses checks that an unpacked package or image has a license for every module in its binary, and for the jar.
func checkLicenses(t *testing.T, root string) {
	t.Helper()
	assert.FileExists(t, root+"/usr/share/doc/walbridge/LICENSE")
	assert.FileExists(t, root+"/usr/share/doc/walbridge/NOTICE")
	notices := fixture.ReadFile(t, root+"/usr/share/doc/walbridge/THIRD-PARTY-NOTICES.txt")
	info, err := buildinfo.ReadFile(root + "/usr/bin/walbridge")
	require.NoError(t, err)
	wanted := []string{"Go standard library: LICENSE", "The Netty Project", "licenses/ASM", "Protocol Buffers - Google's"}
	for _, module := range info.Deps {
		wanted = append(wanted, module.Path+"@"+module.Version+": ")
	}
	assert.Empty(t, slices.DeleteFunc(wanted, func(text string) bool { return strings.Contains(notices, text) }), "missing notices")
}

// Typical mistakes in editing the packaged example are reported with their line number and the valid values.
func TestExampleConfigErrors(t *testing.T) {
	t.Parallel()
	root := unpackDeb(t)
	path := root + "/usr/share/walbridge/walbridge.yaml"
	example := fixture.ReadFile(t, path)
	for _, tc := range []struct {
		name  string
		edits []string // pairs of old and new text; the last pair is the mistake
		want  []string
	}{
		{"unknown key", []string{"# broker_id: 1", "broker: 1"}, []string{"broker:", "unknown key", "broker_id"}},
		{"not a number", []string{"# broker_id: 1", "broker_id: kafka-1"},
			[]string{"broker_id", `"kafka-1"`, "0 or more"}},
		{"duration without unit", []string{"# combine:", "combine:", "#   linger: 25ms", "  linger: 10"},
			[]string{"combine.linger", `"10"`, "10ms"}},
		{"section commented out", []string{"#   linger: 25ms", "  linger: 5ms"}, []string{"section", "such as combine:"}},
		{"duplicate bucket", []string{"/zone-b", "/zone-a"}, []string{"zones[1].url", "zone-a", "no other zone"}},
		{"quorum too large", []string{"# quorum: 2", "quorum: 4"}, []string{"quorum", `"4"`, "at most all"}},
		{"TCP listener", []string{"\n# listen: ", "\nlisten: tcp://0.0.0.0:9476 # "},
			[]string{"listen", "0.0.0.0", "unix:///absolute/path"}},
		{"retention too short", []string{"# retention: 24h", "retention: 30s"}, []string{"retention", `"30s"`, "1m or more"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			text, line := example, 0
			for edit := range slices.Chunk(tc.edits, 2) {
				before, after, found := strings.Cut(text, edit[0])
				require.True(t, found, "the example does not contain %q", edit[0])
				text, line = before+edit[1]+after, strings.Count(before+edit[1], "\n")+1
			}
			require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
			ctx := fixture.Deadline(t, time.Minute)
			for _, args := range [][]string{{"config", "check"}, {"serve", "--config"}, {"doctor", "--config"}} {
				out, err := exec.CommandContext(ctx, root+"/usr/bin/walbridge", append(args, path)...).CombinedOutput()
				require.EqualError(t, err, "exit status 2", "%v: %s", args, out)
				for _, want := range append(tc.want, fmt.Sprintf("%s:%d:", path, line)) {
					require.Contains(t, string(out), want, args)
				}
			}
		})
	}
}

// The maintainer scripts work even if systemd is not running, as in a container build.
func TestInstallWithoutSystemd(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("requires root to run dpkg")
	}
	fixture.RequireTools(t, "dpkg-deb", "systemd-tmpfiles")
	root := socketdir.New(t)
	require.NoError(t, os.MkdirAll(root+"/var/lib/dpkg", 0o755))
	dpkg := func(action, argument string) string {
		return fixture.Run(t, "dpkg", "--root="+root, "--log="+root+"/dpkg.log", "--force-script-chrootless", "--force-depends", action, argument)
	}
	deb, config := findFile(t, packages(t), "*.deb"), root+"/etc/walbridge/walbridge.yaml"
	dpkg("--install", deb)
	user := regexp.MustCompile(`(?m)^walbridge:[^:]*:(\d+:\d+):`).FindStringSubmatch(fixture.ReadFile(t, root+"/etc/passwd"))
	require.NotNil(t, user, "the user walbridge was not created")
	require.Equal(t, user[1]+" 755", fixture.Run(t, "stat", "--printf=%u:%g %a", root+"/run/walbridge"))
	require.Equal(t, user[1]+" 750", fixture.Run(t, "stat", "--printf=%u:%g %a", root+"/srv/walbridge"))
	exporter := regexp.MustCompile(`(?m)^walbridge-exporter:[^:]*:\d+:(\d+):`).FindStringSubmatch(fixture.ReadFile(t, root+"/etc/passwd"))
	require.NotNil(t, exporter, "the user walbridge-exporter was not created")
	require.Equal(t, "0:"+exporter[1]+" 750", fixture.Run(t, "stat", "--printf=%u:%g %a", root+"/etc/walbridge-exporter"))
	require.Equal(t, "0:0 600", fixture.Run(t, "stat", "--printf=%u:%g %a", root+"/etc/walbridge/environment"))
	fixture.Run(t, "cmp", config, fixture.RepoPath(t, "deploy/walbridge.yaml"))
	require.NotContains(t, dpkg("--status", "walbridge"), "Conffiles", "an edited conffile stops an unattended upgrade")

	// A masked unit leaves a link, and socket activation leaves the socket.
	const link = "etc/systemd/system/multi-user.target.wants/walbridge.service"
	runScript(t, root, `echo edited >etc/walbridge/walbridge.yaml; touch run/walbridge/walbridge.sock srv/walbridge/object
		mkdir -p $(dirname $LINK); ln -s /usr/lib/systemd/system/walbridge.service $LINK`, "LINK="+link)
	dpkg("--install", deb)
	require.FileExists(t, root+"/run/walbridge/walbridge.sock")
	require.FileExists(t, filepath.Join(root, link))
	dpkg("--remove", "walbridge")
	require.Equal(t, "edited\n", fixture.ReadFile(t, config))
	dpkg("--purge", "walbridge")
	require.NoFileExists(t, filepath.Join(root, link))
	require.NoDirExists(t, root+"/run/walbridge")
	require.NoDirExists(t, root+"/etc/walbridge")
	require.NoDirExists(t, root+"/etc/walbridge-exporter")
	require.FileExists(t, root+"/srv/walbridge/object")
}
