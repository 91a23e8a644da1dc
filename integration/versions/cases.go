package versions

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/walbridge/walbridge/integration/cases"
	"github.com/walbridge/walbridge/integration/harness/kafka"
)

// broker is a case. run gets an empty directory.
type broker struct {
	// name is that of a Kafka version if it runs alone with the agent, on the default JDK.
	name string
	run  func(ctx context.Context, dir string) error
	// quick is whether CI runs it, too.
	quick bool
}

// Run runs one broker after the other: all, or only the oldest and the newest version, and one of each other kind.
func Run(ctx context.Context, dir string, quick bool, try cases.Try) error {
	for i, b := range all() {
		if quick && !b.quick {
			continue
		}
		dir := filepath.Join(dir, strconv.Itoa(i))
		if err := os.Mkdir(dir, 0o755); err != nil {
			return err
		}
		try(b.name, func() error {
			ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
			defer cancel()
			return b.run(ctx, dir)
		})
	}
	return ctx.Err()
}

// newestJDK is the newest long-term release.
const newestJDK = 25

// all are all cases: every version, then other javaagents and JDKs, then Kafkas that the agent does not know, then a
// broken agent.
func all() []broker {
	var all []broker
	versions := kafka.Versions()
	for _, version := range versions {
		all = append(all, broker{
			name: version, quick: version == versions[0] || version == kafka.Newest,
			run: func(ctx context.Context, dir string) error { return uploads(ctx, dir, version, 0, nil) },
		})
	}
	other := func(name string, version string, jdk int, with func(first bool) *neighbour, first, quick bool) {
		all = append(all, broker{name: name, quick: quick, run: func(ctx context.Context, dir string) error {
			return uploads(ctx, dir, version, jdk, with(first))
		}})
	}
	other("jmx_exporter_first", kafka.Newest, 0, jmxExporter, true, false)
	other("jmx_exporter_last", kafka.Newest, 0, jmxExporter, false, true)
	other("opentelemetry_first", kafka.Newest, 0, openTelemetry, true, false)
	other("opentelemetry_last", kafka.Newest, 0, openTelemetry, false, false)
	other("jdk25_jmx_exporter_first", kafka.Newest, newestJDK, jmxExporter, true, true)
	other("jdk25_jmx_exporter_last", kafka.Newest, newestJDK, jmxExporter, false, false)
	other("jdk25_oldest_jmx_exporter_first", versions[0], newestJDK, jmxExporter, true, false)
	all = append(all,
		broker{name: "unknown_method", run: movedMethod.runsAsStock, quick: true},
		broker{name: "unknown_woven_method", run: movedWovenMethod.runsAsStock},
		broker{name: "unknown_class", run: movedClass.runsAsStock},
		broker{name: "broken_jar", run: brokenJar, quick: true})
	return all
}
