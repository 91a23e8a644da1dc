// Package backupgc implements the command `backup gc`, which shows why a daemon retains each window.
package backupgc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc"

	"github.com/walbridge/walbridge/client/daemonclient"
	"github.com/walbridge/walbridge/internal/console"
	"github.com/walbridge/walbridge/internal/human"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// windowLayout formats the start of a window in UTC.
const windowLayout = "2006-01-02T15:04Z"

// GC lists the windows of a daemon.
type GC struct {
	Daemon daemonclient.Target
	// JSON selects lines of JSON instead of text.
	JSON bool
}

// Totals is the first line of the JSON output. The bytes are from each window's last inspection.
type Totals struct {
	Windows            uint32 `json:"windows"`
	UninspectedWindows uint32 `json:"uninspected_windows"`
	BytesToDelete      uint64 `json:"bytes_to_delete"`
	BytesToRewrite     uint64 `json:"bytes_to_rewrite"`
}

// Decision is each further line of the JSON output.
type Decision struct {
	Start time.Time `json:"window"`
	// Period is "1m", or for a merged window "1h" or "1d".
	Period string `json:"period"`
	Broker int32  `json:"broker"`
	// Incarnation is 0 for the relay, and for a merged window.
	Incarnation uint32 `json:"incarnation"`
	Kind        string `json:"kind"`
	Reason      string `json:"reason"`
}

// Run prints the totals, and then the windows. conn is a connection to g.Daemon.
func (g GC) Run(ctx context.Context, conn *grpc.ClientConn, w io.Writer) error {
	stream, err := walbridgev1.NewAdminServiceClient(conn).RunGC(ctx, &walbridgev1.RunGCRequest{DryRun: true})
	if err != nil {
		return g.Daemon.Explain(err)
	}
	table := console.Table{Header: "WINDOW\tPERIOD\tKIND\tBROKER\tINCARNATION\tREASON"}
	for {
		response, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return g.Daemon.Explain(err)
		}
		if response.GetTotals() != nil {
			err = g.printTotals(response.GetTotals(), w)
		} else {
			err = g.addWindow(response, &table, w)
		}
		if err != nil {
			return err
		}
	}
	if table.Len() == 0 {
		return nil
	}
	fmt.Fprintln(w)
	return table.Print(w)
}

func (g GC) printTotals(t *walbridgev1.ErasureTotals, w io.Writer) error {
	if g.JSON {
		return console.PrintJSON(w, Totals{t.GetWindows(), t.GetUninspectedWindows(), t.GetBytesToDelete(), t.GetBytesToRewrite()})
	}
	text := fmt.Sprintf("The backup has %s. As of their last inspections, it stores %s of expired records, in windows with %s of other records.",
		human.Count(int64(t.GetWindows()), "window"), console.FormatBytes(t.GetBytesToDelete()), console.FormatBytes(t.GetBytesToRewrite()))
	if t.GetUninspectedWindows() > 0 {
		text += fmt.Sprintf(" That excludes %s, which GC has yet to inspect.", human.Count(int64(t.GetUninspectedWindows()), "window"))
	}
	_, err := fmt.Fprintln(w, text)
	return err
}

// addWindow prints a window as JSON, or adds it to the table.
func (g GC) addWindow(r *walbridgev1.RunGCResponse, table *console.Table, w io.Writer) error {
	decision := Decision{
		Start:       r.GetWindow().AsTime(),
		Period:      r.GetPeriod(),
		Broker:      r.GetBrokerId(),
		Incarnation: r.GetIncarnation(),
		Kind:        r.GetKind(),
		Reason:      r.GetReason(),
	}
	if g.JSON {
		return console.PrintJSON(w, decision)
	}
	table.Add(decision.Start.Format(windowLayout), decision.Period, decision.Kind, decision.Broker, decision.Incarnation, decision.Reason)
	return nil
}
