package status

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/walbridge/walbridge/internal/console"
	"github.com/walbridge/walbridge/internal/shell"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// WriteJSON writes the status as one line, with the field names of the .proto files.
func WriteJSON(w io.Writer, s *walbridgev1.GetStatusResponse) error {
	b, err := protojson.MarshalOptions{UseProtoNames: true, EmitUnpopulated: true}.Marshal(s)
	if err != nil {
		return err
	}
	return console.PrintJSON(w, json.RawMessage(b)) // This removes protojson's randomized whitespace.
}

// TextOptions configures [WriteText].
type TextOptions struct {
	// WholeCluster is set if the status is a result of [FromCluster].
	WholeCluster bool
	// SetCommand returns the shell command that sets a broker property for the whole cluster.
	SetCommand func(key, value string) string
	// ElectionCommand is the shell command that elects the preferred leaders.
	ElectionCommand string
}

// WriteText writes the status for an operator. It omits the features that are not in use.
func WriteText(w io.Writer, s *walbridgev1.GetStatusResponse, o TextOptions) error {
	var v statusView
	v.startFields()
	v.add("verdict", "%s", Verdict(s))
	if o.WholeCluster {
		v.addClusterFindings(s)
	} else {
		v.addFaults(s)
	}
	v.addChanges(s.GetRelay())
	v.addHealth(s.GetRelay(), o.WholeCluster)
	if o.WholeCluster {
		v.addFlows(s.GetRelay().GetHealth().GetFlows())
		v.addSelectorEvents(s.GetRelay().GetSelectors())
	} else {
		v.addDaemon(s)
	}
	if s.GetHealthy() { // Otherwise the screen is for the problems.
		v.addDirectTopics(s.GetRelay().GetHealth(), o)
	}
	return v.print(w)
}

// maxListed limits the rows of a table, so that the text fits on a screen of 24 lines.
const maxListed = 3

// statusView builds the text output of status. The output is a sequence of sections, each of which is either a table or
// a list of labeled fields. The methods in the other files add the sections.
type statusView struct {
	sections []*console.Table
	// fields is the latest list of fields. It can still grow after tables have been added below it.
	fields *console.Table
	// explained identifies the causes whose remedies have been added, so that each remedy is printed once.
	explained []string
}

// startFields starts a new list of fields.
func (v *statusView) startFields() { v.fields = v.addTable("", 0) }

// add adds a field to the latest list of fields.
func (v *statusView) add(label, format string, args ...any) {
	v.fields.Add(label, fmt.Sprintf(format, args...))
}

// addTable adds a section. It is omitted from the output if it gets no rows. A limit of 0 prints all rows.
func (v *statusView) addTable(header string, limit int) *console.Table {
	t := &console.Table{Header: header, Limit: limit}
	v.sections = append(v.sections, t)
	return t
}

// addRemedyOnce adds a line with a remedy, unless it is empty or the same cause has been explained above. The remedy is a
// shell comment in the last column, below the reason in the table's latest row.
func (v *statusView) addRemedyOnce(t *console.Table, cause, remedy string) {
	if remedy == "" || slices.Contains(v.explained, cause) {
		return
	}
	v.explained = append(v.explained, cause)
	t.AddContinuation(shell.Comment(remedy))
}

func (v *statusView) print(w io.Writer) error {
	for i, section := range v.sections {
		if i > 0 && section.Len() > 0 {
			fmt.Fprintln(w)
		}
		if err := section.Print(w); err != nil {
			return err
		}
	}
	return nil
}
