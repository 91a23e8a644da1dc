package kafka

import (
	"embed"
	"go/version"
	"slices"

	"github.com/walbridge/walbridge/integration/harness/artifact"
)

// Newest is the newest supported Kafka version.
var Newest = slices.MaxFunc(Versions(), compare)

// Mixed selects a different version for each broker, as during a rolling upgrade.
const Mixed = "mixed"

// mixed returns the oldest, the newest and an intermediate version.
func mixed() []string {
	versions := Versions()
	return []string{versions[0], Newest, versions[len(versions)/2]}
}

//go:embed */pom.xml
var poms embed.FS

// Versions returns the supported Kafka versions, oldest first: the newest release of each minor version. Each has a
// Maven POM in a subdirectory of this package.
func Versions() []string {
	found, err := poms.ReadDir(".")
	if err != nil {
		panic(err) // Reading an embedded directory cannot fail.
	}
	var versions []string
	for _, entry := range found {
		versions = append(versions, entry.Name())
	}
	slices.SortFunc(versions, compare)
	return versions
}

// Java returns the java command for a Kafka version. It is the one in PATH, except for Kafka 3.9, which does not support JDK 25.
func Java(version string) (string, error) {
	if IsBefore(version, "4.0") {
		return artifact.JDK(17)
	}
	return artifact.Java()
}

// IsBefore reports whether version a precedes b, which may be a release such as 4.1.
func IsBefore(a, b string) bool { return compare(a, b) < 0 }

// compare compares versions numerically. Kafka's have the same format as Go's.
func compare(a, b string) int { return version.Compare("go"+a, "go"+b) }
