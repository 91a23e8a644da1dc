package plan

import (
	"strings"

	"github.com/walbridge/walbridge/internal/shell"
)

// ToolOptions has the options with which Kafka's shell tools connect to the cluster. Its methods build commands for those
// tools, which an operator can paste into a shell.
type ToolOptions struct {
	// Bootstrap is the value of --bootstrap-server. If it is empty, the commands use the variable $BOOTSTRAP_SERVER.
	Bootstrap string
	// Properties is the path of the file with the client's properties. It is empty if there is no such file.
	Properties string
}

// command returns the step that runs a tool. propertiesFlag is that tool's flag for the client's properties. The arguments must
// already be quoted for the shell.
func (o ToolOptions) command(tool, propertiesFlag, arguments string) Step {
	servers := `"$BOOTSTRAP_SERVER"`
	if o.Bootstrap != "" {
		servers = shell.Quote(o.Bootstrap)
	}
	words := []string{tool, "--bootstrap-server", servers}
	if o.Properties != "" {
		words = append(words, propertiesFlag, shell.Quote(o.Properties))
	}
	return Step{Command: strings.Join(append(words, arguments), " ")}
}

// alterAllBrokers returns the step that changes the configuration of all brokers. The change must already be quoted for the shell.
func (o ToolOptions) alterAllBrokers(change string) Step {
	return o.command("kafka-configs.sh", "--command-config", "--alter --entity-type brokers --entity-default "+change)
}

// ElectPreferredLeaders returns the command that balances the leaders of all partitions.
func (o ToolOptions) ElectPreferredLeaders() Step {
	// Only the newer versions of this tool also accept --command-config.
	return o.command("kafka-leader-election.sh", "--admin.config", "--election-type preferred --all-topic-partitions")
}

// Set returns the command that sets a broker property for the whole cluster. The property must be one of the agent's, because
// Strimzi reverts a dynamic value of Kafka's own properties.
func (o ToolOptions) Set(key, value string) Step {
	return o.alterAllBrokers("--add-config " + shell.Quote(key+"="+value))
}

// Unset returns the command that removes the cluster-wide value of a broker property.
func (o ToolOptions) Unset(key string) Step { return o.alterAllBrokers("--delete-config " + key) }
