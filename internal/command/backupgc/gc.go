// Package backupgc implements the command `backup gc`, which has a daemon delete the objects that have expired.
package backupgc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc"

	"github.com/walbridge/walbridge/internal/console"
	"github.com/walbridge/walbridge/internal/daemonclient"
	"github.com/walbridge/walbridge/internal/human"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// windowLayout formats the start of a one-minute window in UTC.
const windowLayout = "2006-01-02T15:04Z"

// GC is one pass of a daemon's garbage collector.
type GC struct {
	Daemon daemonclient.Target
	DryRun bool
	// JSON selects one line of JSON for each window, instead of a table.
	JSON bool
}

// Window is one line of the JSON output of [GC]. It holds the objects that one daemon incarnation created in one minute.
type Window struct {
	Start       time.Time `json:"window"`
	Broker      int32     `json:"broker"`
	Incarnation uint32    `json:"incarnation"`
	Kind        string    `json:"kind"`
	Expired     bool      `json:"expired"`
	Reason      string    `json:"reason"`
}

// Run runs the pass, and writes the decision for each window. conn is a connection to g.Daemon.
func (g GC) Run(ctx context.Context, conn *grpc.ClientConn, w io.Writer) error {
	stream, err := walbridgev1.NewAdminServiceClient(conn).RunGC(ctx, &walbridgev1.RunGCRequest{DryRun: g.DryRun})
	if err != nil {
		return g.Daemon.Explain(err)
	}
	t := console.Table{Header: "WINDOW\tSTATE\tKIND\tBROKER\tINCARNATION\tREASON"}
	counts := map[string]int{} // by state
	for {
		response, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return errors.Join(t.Print(w), g.Daemon.Explain(err))
		}
		window := Window{
			Start:       response.GetWindow().AsTime(),
			Broker:      response.GetBrokerId(),
			Incarnation: response.GetIncarnation(),
			Kind:        response.GetKind(),
			Expired:     response.GetExpired(),
			Reason:      response.GetReason(),
		}
		if g.JSON {
			if err := console.PrintJSON(w, window); err != nil {
				return err
			}
			continue
		}
		state := "retained"
		if window.Expired {
			state = "expired"
		}
		counts[state]++
		t.Add(window.Start.Format(windowLayout), state, window.Kind, window.Broker, window.Incarnation, window.Reason)
	}
	if g.JSON {
		return nil
	}
	t.Footer = fmt.Sprintf("%s retained, %d expired", human.Count(counts["retained"], "window"), counts["expired"])
	return t.Print(w)
}
