//go:build integration

package packaging_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/socketdir"
)

// stockBroker is a script that formats a single node, like Kafka's quick start. Its functions stand for Kafka's scripts, which
// are not on Maven Central.
const stockBroker = `
KAFKA_HOME=$PWD/kafka
mkdir -p kafka/config
cat >kafka/config/server.properties << EOF
process.roles=broker,controller
node.id=1
listeners=PLAINTEXT://$BROKER,CONTROLLER://$CONTROLLER
controller.listener.names=CONTROLLER
controller.quorum.voters=1@$CONTROLLER
log.dirs=$KAFKA_HOME/data
$PROPERTIES
EOF
trap 'cat broker.log' ERR
java=(java -Xmx300m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "$KAFKA_CLASSPATH")
run_java() { "${java[@]}" "$@"; }
kafka-server-start.sh() { "${java[@]}" $KAFKA_OPTS kafka.Kafka "$2" >broker.log 2>&1 & broker_pid=$!; }
kafka-server-stop.sh() { kill "$broker_pid"; wait "$broker_pid" || true; }
kafka-console-producer.sh() { run_java org.apache.kafka.tools.ConsoleProducer "$@"; }
kafka-console-consumer.sh() { run_java org.apache.kafka.tools.consumer.ConsoleConsumer --timeout-ms 60000 "$@" | tee consumed.txt; }
kafka-topics.sh() { run_java org.apache.kafka.tools.TopicCommand "$@"; }
run_java kafka.tools.StorageTool format --cluster-id MkU3OEVBNTcwNTJENDM2Qk --config kafka/config/server.properties
`

// expectNoAgent is a script that waits for the broker, and then requires doctor to fail and to name $REMEDY. It stops the broker.
const expectNoAgent = `
until (: </dev/tcp/${BROKER/://}) 2>/dev/null; do sleep 0.5; done
if bin/walbridge doctor --config /tmp/walbridge/walbridge.yaml >doctor.txt; then exit 1; fi
cat doctor.txt
grep -A1 'problem  status: no agent' doctor.txt | grep -e "$REMEDY"
kafka-server-stop.sh
`

// expectNoWarning is a script that requires a status without warnings.
const expectNoWarning = `
if bin/walbridge status --config /tmp/walbridge/walbridge.yaml | grep WARNING; then exit 1; fi
`

// withoutGroup is a script that gives the socket to another group, and takes from the broker root's right to open any file.
const withoutGroup = `
until test -S /tmp/walbridge/walbridge.sock; do sleep 0.1; done
chown nobody:nogroup /tmp/walbridge/walbridge.sock
java=(setpriv --bounding-set=-dac_override "${java[@]}")
`

// joinGroup is a script that adds the broker to the socket's group.
const joinGroup = `
java=(setpriv --groups nogroup "${java[@]}")
`

// TestReadmeBroker runs the commands for a broker in "Try it" as printed, except for its directory and its port. It also makes
// typical mistakes, for which doctor must name the remedy. writeRecord requires doctor to succeed.
func TestReadmeBroker(t *testing.T) {
	guide := readDocs(t)["docs/guides/try-it.md"]
	properties := regexp.MustCompile("(?ms)^```properties\n(.*?)^```").FindStringSubmatch(guide)[1]
	var blocks []string
	for _, block := range shellBlock.FindAllStringSubmatch(guide, -1) {
		if block[1] == "sh broker" {
			blocks = append(blocks, block[2])
		}
	}
	require.Len(t, blocks, 5)
	startDaemon, startBroker, writeRecord, fetchRecord, replayRecord := blocks[0], blocks[1], blocks[2], blocks[3], blocks[4]

	t.Run("as printed", func(t *testing.T) {
		expectFetched := "{\n" + fetchRecord + "} >fetched.txt\ngrep -x hello fetched.txt\n"
		expectReplayed := replayRecord + "grep -x hello consumed.txt\n"
		runBesideBroker(t, properties, startDaemon+startBroker+writeRecord+expectNoWarning+expectFetched+expectReplayed, "")
	})
	t.Run("no agent", func(t *testing.T) {
		withoutAgent := strings.Replace(startBroker, "KAFKA_OPTS=", "UNUSED=", 1)
		runBesideBroker(t, properties, startDaemon+withoutAgent+expectNoAgent, "-javaagent")
	})
	t.Run("not in the socket's group", func(t *testing.T) {
		script := startDaemon + withoutGroup + startBroker + expectNoAgent + joinGroup + startBroker + writeRecord
		runBesideBroker(t, properties, script, "socket's group")
	})
}

func runBesideBroker(t *testing.T, properties, script, remedy string) {
	t.Helper()
	tools, err := artifact.KafkaTools(kafka.Newest)
	require.NoError(t, err)
	broker, err := process.FreeAddress()
	require.NoError(t, err)
	controller, err := process.FreeAddress()
	require.NoError(t, err)

	localize := strings.NewReplacer("/tmp/walbridge/", socketdir.New(t)+"/", "localhost:9092", broker)
	runScript(t, newCheckout(t), stockBroker+localize.Replace(script), "MAKEFLAGS=--dry-run", "BROKER="+broker, "CONTROLLER="+controller,
		"PROPERTIES="+localize.Replace(properties), "KAFKA_CLASSPATH="+tools, "REMEDY="+remedy)
}
