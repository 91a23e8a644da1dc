package bill

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/ledger"
	"github.com/walbridge/walbridge/cmd/walbridge/internal/library"
	"github.com/walbridge/walbridge/internal/topiclist"
)

// Action is one way to reduce the bill.
type Action struct {
	// Kind is selector, compression, linger, rack_aware, leaders or relay.
	Kind  string `json:"kind"`
	Title string `json:"title"`
	// Saved is the net saving in all three directions. It is positive.
	Saved float64 `json:"month_usd_saved"`
	// IsUpperBound is set if a step may be impossible for some producers, in which case the saving is smaller.
	IsUpperBound bool `json:"is_upper_bound,omitempty"`
	// Caveat is what the action costs, or what its saving depends on.
	Caveat string `json:"caveat"`
	// Affected lists the applications that notice the action, among those that were active during the measurement.
	Affected []Party `json:"affected"`
	Steps    []Step  `json:"steps"`
	Undo     []Step  `json:"undo"`
}

// Party is an application in one role.
type Party struct {
	// Role is producer or consumer.
	Role string `json:"role"`
	ledger.Application
	Library library.Library `json:"library"`
}

func producerParty(c ledger.Client) Party { return Party{"producer", c.Application, c.Library} }
func consumerParty(c ledger.Client) Party { return Party{"consumer", c.Application, c.Library} }

// String returns the role, the application and its library.
func (p Party) String() string { return fmt.Sprintf("%s %v (%v)", p.Role, p.Application, p.Library) }

func parties(producers, consumers clientSet) (all []Party) {
	for _, c := range producers.sorted() {
		all = append(all, producerParty(c))
	}
	for _, c := range consumers.sorted() {
		all = append(all, consumerParty(c))
	}
	return all
}

// Step is an instruction, a shell command, or a change of a client's configuration.
type Step struct {
	Text    string `json:"text,omitempty"`
	Command string `json:"command,omitempty"`
	// Client is the application to which Text or Settings apply. If Zone is set, they apply to its instances in that zone.
	Client *Party `json:"client,omitempty"`
	Zone   string `json:"zone,omitempty"`
	// Settings are in the syntax of the client's library.
	Settings []string `json:"settings,omitempty"`
	// Condition must hold for the client. Otherwise the step must be skipped.
	Condition string `json:"condition,omitempty"`
}

// String returns the step in one line.
func (s Step) String() string {
	if s.Client == nil {
		return cmp.Or(s.Command, s.Text)
	}
	who := s.Client.String()
	if s.Zone != "" {
		who += " in " + s.Zone
	}
	if s.Condition != "" {
		who += ", only if " + s.Condition
	}
	return who + ": " + cmp.Or(s.Text, strings.Join(s.Settings, " "))
}

// configure adds a step that changes a producer's settings, and the step that undoes it. The step's text is used only if
// it has no settings, as for an unknown library.
func (a *Action) configure(c ledger.Client, step Step) {
	step.Client = new(producerParty(c))
	undo := Step{Client: step.Client, Zone: step.Zone, Text: "restore its previous settings"}
	prefix := connectPrefix(c, step.Zone)
	if step.Settings == nil && prefix != "" {
		step.Text += "; prefix each setting with " + prefix
	}
	if step.Settings != nil {
		step.Text = ""
		for i := range step.Settings {
			step.Settings[i] = prefix + step.Settings[i]
		}
		undo.Text = "revert " + strings.Join(step.Settings, " ")
	}
	a.Steps = append(a.Steps, step)
	a.Undo = append(a.Undo, undo)
}

// connectPrefix returns the prefix of a setting for the producer of a Kafka Connect task, or "" for other clients. A
// setting for one zone belongs in the configuration of that zone's workers, and any other in that of the connector.
func connectPrefix(c ledger.Client, zone string) string {
	switch {
	case !c.Library.IsJava() || !strings.HasPrefix(c.Name, "connector-producer-"):
		return ""
	case zone != "":
		return "producer."
	}
	return "producer.override."
}

// extendList adds a step that appends regular expressions to a broker property, and the step that undoes it.
func (a *Action) extendList(in *Input, key string, patterns []string) {
	current, isUniform := in.Agents.Setting(key)
	list := topiclist.AppendPatterns(current, patterns...)
	switch {
	case !isUniform || list == "": // No command can change such a list.
		entries := strings.Join(patterns, ",")
		a.Steps = append(a.Steps, Step{Text: fmt.Sprintf("Add these entries to %s on every broker: %s", key, entries)})
		a.Undo = append(a.Undo, Step{Text: fmt.Sprintf("Remove these entries from %s: %s", key, entries)})
	case current == "":
		a.Steps = append(a.Steps, in.Tools.Set(key, list))
		a.Undo = append(a.Undo, in.Tools.Unset(key))
	default:
		a.Steps = append(a.Steps, in.Tools.Set(key, list))
		a.Undo = append(a.Undo, in.Tools.Set(key, topiclist.Append(current)))
	}
}

// ToolOptions are the values of --bootstrap-server and --command-config. Either may be empty.
type ToolOptions struct{ Bootstrap, Properties string }

// shellQuote returns s as one word of a shell command.
func shellQuote(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }

// command returns a call of one of Kafka's tools, given its flag for the properties.
func (o ToolOptions) command(tool, propertiesFlag, args string) Step {
	servers := `"$BOOTSTRAP_SERVER"`
	if o.Bootstrap != "" {
		servers = shellQuote(o.Bootstrap)
	}
	if o.Properties != "" {
		args = propertiesFlag + " " + shellQuote(o.Properties) + " " + args
	}
	return Step{Command: tool + " --bootstrap-server " + servers + " " + args}
}

func (o ToolOptions) alterBrokers(change string) Step {
	return o.command("kafka-configs.sh", "--command-config", "--alter --entity-type brokers --entity-default "+change)
}

// Set returns the command that sets a broker property for the whole cluster.
func (o ToolOptions) Set(key, value string) Step {
	return o.alterBrokers("--add-config " + shellQuote(key+"="+value))
}

// Unset returns the command that removes the cluster-wide value of a broker property.
func (o ToolOptions) Unset(key string) Step { return o.alterBrokers("--delete-config " + key) }
