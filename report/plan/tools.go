package plan

import (
	"encoding/json"
	"strings"

	"github.com/walbridge/walbridge/internal/shell"
	"github.com/walbridge/walbridge/report/cluster"
)

// ToolOptions has the options with which Kafka's shell tools connect to the cluster. Its methods build commands for those
// tools, which an operator can paste into a shell.
type ToolOptions struct {
	// Bootstrap is the value of --bootstrap-server. If it is empty, the commands use the variable $BOOTSTRAP_SERVER.
	Bootstrap string
	// Properties is the path of the file with the client's properties. It is empty if there is no such file.
	Properties string
}

// kafkaTool is one of the scripts in Kafka's bin directory.
type kafkaTool struct {
	script string
	// propertiesFlag is the script's flag for the file with the client's properties.
	propertiesFlag string
}

var (
	configsTool  = kafkaTool{script: "kafka-configs.sh", propertiesFlag: "--command-config"}
	reassignTool = kafkaTool{script: "kafka-reassign-partitions.sh", propertiesFlag: "--command-config"}
	electionTool = kafkaTool{script: "kafka-leader-election.sh", propertiesFlag: "--admin.config"}
)

// command returns the step that calls a tool. The arguments must already be quoted for the shell.
func (o ToolOptions) command(tool kafkaTool, arguments string) Step {
	servers := `"$BOOTSTRAP_SERVER"`
	if o.Bootstrap != "" {
		servers = shell.Quote(o.Bootstrap)
	}
	words := []string{tool.script, "--bootstrap-server", servers}
	if o.Properties != "" {
		words = append(words, tool.propertiesFlag, shell.Quote(o.Properties))
	}
	words = append(words, arguments)
	return Step{Command: strings.Join(words, " ")}
}

func (o ToolOptions) alterAllBrokers(change string) Step {
	return o.command(configsTool, "--alter --entity-type brokers --entity-default "+change)
}

// Set returns the command that sets a broker property for the whole cluster. The property must be one of the agent's, because
// Strimzi reverts a dynamic value of Kafka's own properties.
func (o ToolOptions) Set(key, value string) Step {
	return o.alterAllBrokers("--add-config " + shell.Quote(key+"="+value))
}

// Unset returns the command that removes the cluster-wide value of a broker property.
func (o ToolOptions) Unset(key string) Step { return o.alterAllBrokers("--delete-config " + key) }

// reassignment is the JSON file that kafka-reassign-partitions.sh reads. kafka-leader-election.sh accepts the same file.
type reassignment struct {
	Partitions []partitionAssignment `json:"partitions"`
	Version    int                   `json:"version"`
}

type partitionAssignment struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Replicas  []int32 `json:"replicas"`
}

// reorderReplicas returns the commands that put each partition's replicas into the given order, and make the first replica
// the leader. The first command writes the assignment to the named file.
func (o ToolOptions) reorderReplicas(file string, partitions []cluster.Partition) []Step {
	content := reassignment{Version: 1}
	for _, partition := range partitions {
		assignment := partitionAssignment{Topic: partition.Topic, Partition: partition.Number, Replicas: partition.Replicas}
		content.Partitions = append(content.Partitions, assignment)
	}
	encoded, _ := json.Marshal(content) // Strings and integers can always be encoded.
	return []Step{
		{Command: "echo " + shell.Quote(string(encoded)) + " >" + file},
		o.command(reassignTool, "--execute --reassignment-json-file "+file),
		o.command(electionTool, "--election-type preferred --path-to-json-file "+file),
	}
}
