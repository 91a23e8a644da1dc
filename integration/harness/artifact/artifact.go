// Package artifact locates the binaries, jars and tools that tests run. If one is missing, the error names the command
// that builds or installs it.
package artifact

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
)

func missingError(name, command string) error {
	return fmt.Errorf("%s is missing; run: %s", name, command)
}

// Root returns the repository root: the nearest ancestor of the working directory with a go.mod.
func Root() (string, error) {
	wd, err := os.Getwd()
	if err != nil {
		return "", fmt.Errorf("find the repository: %w", err)
	}
	for dir := wd; ; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
		if dir == filepath.Dir(dir) {
			return "", fmt.Errorf("find the repository: no go.mod in or above %s", wd)
		}
	}
}

// Java returns the path of the java command.
func Java() (string, error) {
	return exec.LookPath("java")
}

// JDK returns the java command of a feature release, such as 17, which tools/jdk finds.
func JDK(release int) (string, error) {
	root, err := Root()
	if err != nil {
		return "", err
	}
	output, err := exec.Command(filepath.Join(root, "tools/jdk"), strconv.Itoa(release)).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("tools/jdk: %w: %s", err, output)
	}
	return filepath.Join(strings.TrimSpace(string(output)), "bin", "java"), nil
}

// InstallJDK21 returns the java command of a JDK 21 from conda-forge. The first call can take minutes, and logs to stderr.
func InstallJDK21(ctx context.Context) (string, error) {
	prefix, err := InstallConda(ctx, "openjdk=21")
	return filepath.Join(prefix, "lib/jvm/bin/java"), err
}

// Daemon returns the path of the walbridge binary: $TEST_DAEMON if set, otherwise the output of `make build`.
func Daemon() (string, error) {
	if path := os.Getenv("TEST_DAEMON"); path != "" {
		return path, nil
	}
	return built("the daemon", "bin/walbridge", "make build")
}

// ScaledDaemon returns the path of a walbridge binary whose relay intervals and timeouts are longer by a factor.
func ScaledDaemon(factor int) (string, error) {
	path := fmt.Sprintf("bin/walbridge-x%d", factor)
	return built("the time-scaled daemon", path, "make "+path)
}

// AgentJar returns the path of the Java agent: $TEST_AGENT if set, otherwise the output of `make agent`.
func AgentJar() (string, error) {
	if path := os.Getenv("TEST_AGENT"); path != "" {
		return path, nil
	}
	return built("the agent", "agent/target/walbridge-agent.jar", "make agent")
}

// Build has the paths of a daemon and an agent.
type Build struct{ Daemon, AgentJar string }

// Released returns the build that defines storage format 1.
func Released() (Build, error) {
	dir, err := built("the released build", ".cache/released", "integration/harness/released/install")
	return Build{Daemon: filepath.Join(dir, "walbridge"), AgentJar: filepath.Join(dir, "walbridge-agent.jar")}, err
}

// VerifyJar returns the path of the Java test tools, which include the backup verifier.
func VerifyJar() (string, error) {
	return built("the verifier", "integration/verify/target/walbridge-verify.jar", "make agent")
}

// KafkaLibs returns the directory with the jars of a Kafka version.
func KafkaLibs(version string) (string, error) {
	return built("Kafka "+version, ".cache/kafka/"+version+"/libs", "integration/harness/kafka/install "+version)
}

// KafkaTools returns the class path of Kafka's command-line tools.
func KafkaTools(version string) (string, error) {
	libs, libsErr := KafkaLibs(version)
	tools, toolsErr := built("kafka-tools "+version, ".cache/kafka-tools/"+version, "integration/harness/kafka/install-tools "+version)
	return filepath.Join(libs, "*") + ":" + filepath.Join(tools, "*"), errors.Join(libsErr, toolsErr)
}

// Librdkafka returns the path of a Python interpreter with the librdkafka binding.
func Librdkafka() (string, error) {
	return built("librdkafka", ".cache/librdkafka/current/bin/python", "integration/harness/librdkafka/install")
}

// Azurite returns the path of the Azure Blob Storage emulator's main script.
func Azurite(version string) (string, error) {
	return built("Azurite", ".cache/azurite/"+version+"/node_modules/azurite/dist/src/blob/main.js", "integration/harness/azurite/install")
}

// InstallConda installs packages from conda-forge, each given as NAME=VERSION, and returns their prefix. The first call can take
// minutes, and logs to stderr.
func InstallConda(ctx context.Context, packages ...string) (prefix string, err error) {
	root, err := Root()
	if err != nil {
		return "", err
	}
	install := exec.CommandContext(ctx, filepath.Join(root, "integration/harness/conda/install"), packages...)
	install.Stderr = os.Stderr
	output, err := install.Output()
	if err != nil {
		return "", fmt.Errorf("install %s: %w", strings.Join(packages, " "), err)
	}
	return strings.TrimSpace(string(output)), nil
}

// Install runs the install script of a harness directory, and returns the directory under .cache that it fills. The
// first call can take minutes, and logs to stderr.
func Install(ctx context.Context, name string) (dir string, err error) {
	root, err := Root()
	if err != nil {
		return "", err
	}
	install := exec.CommandContext(ctx, filepath.Join(root, "integration", "harness", name, "install"))
	install.Stderr = os.Stderr
	if err := install.Run(); err != nil {
		return "", fmt.Errorf("%s: %w", install.Path, err)
	}
	return filepath.Join(root, ".cache", name), nil
}

func built(name, path, command string) (string, error) {
	root, err := Root()
	if err != nil {
		return "", err
	}
	abs := filepath.Join(root, path)
	switch _, err := os.Stat(abs); {
	case errors.Is(err, os.ErrNotExist):
		return "", missingError(name+" ("+path+")", command)
	case err != nil:
		return "", fmt.Errorf("%s: %w", name, err)
	}
	return abs, nil
}
