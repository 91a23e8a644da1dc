package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/internal/shell"
	"github.com/walbridge/walbridge/internal/sleep"
)

const (
	notesTopic = "notes"
	// playgroundScale is like loadScale. The playground's load is lighter than the demo's, because it runs for hours.
	playgroundScale = 4 * loadScale
	// restartDelay is how long a daemon stays down after the user has killed it.
	restartDelay = 15 * time.Second
)

// commands is the script that the playground suggests. It uses the variables of [cluster.writeEnvironment].
//
//go:embed playground.sh
var commands string

// kafkaTools has the main class of each of Kafka's scripts that the playground provides.
var kafkaTools = map[string]string{
	"kafka-configs.sh":          "org.apache.kafka.tools.ConfigCommand",
	"kafka-console-consumer.sh": "org.apache.kafka.tools.consumer.ConsoleConsumer",
	"kafka-console-producer.sh": "org.apache.kafka.tools.ConsoleProducer",
	"kafka-consumer-groups.sh":  "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
	"kafka-topics.sh":           "org.apache.kafka.tools.TopicCommand",
}

// runPlayground runs the demo's cluster with directories as buckets, until ctx is done.
func runPlayground(ctx context.Context) error {
	// The path of a Unix socket must be short, so this directory is not in the checkout.
	dir, err := os.MkdirTemp("", "walbridge-")
	if err != nil {
		return err
	}
	return withCluster(ctx, dir, func(c *cluster) error {
		c.scale = playgroundScale
		if err := c.start(ctx, dir, useDirectories); err != nil {
			return err
		}
		if err := c.preparePlayground(ctx); err != nil {
			return err
		}
		environment, err := c.writeEnvironment(dir)
		if err != nil {
			return err
		}
		c.printWelcome(dir, environment)
		return c.restartDaemons(ctx)
	})
}

// preparePlayground enables all features, and starts the background load.
func (c *cluster) preparePlayground(ctx context.Context) error {
	showf("enabling the relay, the selector and the synchronous backup")
	// The load would otherwise fill the disk.
	shortRetention := errors.Join(
		kafka.ConfigureTopic(ctx, c.bed.Admin(), bulkTopic, kafka.Setting("segment.bytes", "10000000")),
		kafka.ConfigureTopic(ctx, c.bed.Admin(), bulkTopic, kafka.Setting("retention.bytes", "10000000")))
	err := errors.Join(shortRetention,
		c.bed.CreateTopicLedBy(ctx, notesTopic, 1, c.bed.Zones[0].Daemon.BrokerID()),
		c.configure(ctx, "walbridge.selector.enable", "true"),
		c.enableRelay(ctx),
		c.startBulkLoad())
	if err != nil {
		return err
	}
	return errors.Join(c.configure(ctx, syncTopicsKey, notesTopic), c.awaitSynchronous(ctx, notesTopic, 1), c.bed.AwaitRelayed(ctx))
}

// writeEnvironment writes the tools, and a script that defines the variables for the suggested commands. It returns the
// script's path.
func (c *cluster) writeEnvironment(dir string) (string, error) {
	root, rootErr := artifact.Root()
	classPath, toolsErr := artifact.KafkaTools(kafka.Newest)
	bin := filepath.Join(dir, "bin")
	if err := errors.Join(rootErr, toolsErr, os.Mkdir(bin, 0o755)); err != nil {
		return "", err
	}
	for name, class := range kafkaTools {
		script := fmt.Sprintf("#!/bin/sh\nexec java -XX:TieredStopAtLevel=1 -cp %s %s \"$@\"\n", shell.Quote(classPath), class)
		if err := os.WriteFile(filepath.Join(bin, name), []byte(script), 0o755); err != nil {
			return "", err
		}
	}
	for _, zone := range c.bed.Zones {
		if err := writePID(zone); err != nil {
			return "", err
		}
	}

	path := strings.Join([]string{bin, filepath.Join(root, "bin"), filepath.Join(root, ".cache", "bin")}, ":")
	lines := []string{
		`unset $(env | grep -o '^WALBRIDGE_[A-Z0-9_]*') KAFKA_OPTS`, // They would override the daemons' files.
		"export PATH=" + shell.Quote(path) + `:"$PATH"`,
		"export BOOTSTRAP_SERVER=" + c.bed.Cluster.Addresses()[0],
		"export DAEMON=" + shell.Quote(c.bed.Zones[0].Daemon.Target()),
		"export CONFIG=" + shell.Quote(c.bed.Zones[0].Daemon.ConfigFile()),
		"cd " + shell.Quote(dir),
	}
	environment := filepath.Join(dir, "env.sh")
	return environment, os.WriteFile(environment, []byte(strings.Join(lines, "\n")+"\n"), 0o644)
}

// writePID writes the process id of a zone's daemon next to its socket.
func writePID(zone *testbed.Zone) error {
	path := filepath.Join(filepath.Dir(zone.Daemon.Socket()), "walbridge.pid")
	return os.WriteFile(path, []byte(strconv.Itoa(zone.Daemon.PID())+"\n"), 0o644)
}

func (c *cluster) printWelcome(dir, environment string) {
	showf("")
	fmt.Printf(`
brokers  %s
daemons  %s, and the same in zone-b and zone-c
config   %s, and the same in zone-b and zone-c
buckets  %s
logs     %s and %s
topics   %s has the synchronous backup; %s is relayed, and gets %g MB/s

Paste these commands into a second terminal, one paragraph at a time:

. %s

%s
The playground is ready. Press Ctrl-C to stop it and delete its files.
`,
		strings.Join(c.bed.Cluster.Addresses(), " "), c.bed.Zones[0].Daemon.Target(), c.bed.Zones[0].Daemon.ConfigFile(),
		filepath.Join(c.store.dir, "zone-{a,b,c}"),
		filepath.Join(dir, "zone-*", "walbridge.log"), filepath.Join(dir, "kafka", "broker-*", "broker.log"),
		notesTopic, bulkTopic, modeledMBps/c.scale, shell.Quote(environment), commands)
}

// restartDaemons restarts each daemon that has exited, as systemd would, until ctx is done.
func (c *cluster) restartDaemons(ctx context.Context) error {
	for sleep.For(ctx, time.Second) == nil {
		for _, zone := range c.bed.Zones {
			if zone.Daemon.ExitErr() == nil {
				continue
			}
			logf("the daemon of %s has exited; restarting it in %v", zone.Name, restartDelay)
			if err := sleep.For(ctx, restartDelay); err != nil {
				return err
			}
			// It becomes ready only when it has a quorum of buckets, which the user may have moved.
			if err := errors.Join(zone.Daemon.Launch(), writePID(zone)); err != nil {
				return err
			}
			logf("restarted the daemon of %s", zone.Name)
		}
	}
	return nil
}
