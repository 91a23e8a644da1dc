// Package backupgc implements the command `backup gc`, which has a daemon delete the objects that have expired.
package backupgc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/walbridge/walbridge/internal/console"
	"github.com/walbridge/walbridge/internal/daemonclient"
	"github.com/walbridge/walbridge/internal/human"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// windowLayout formats the start of a one-minute window in UTC.
const windowLayout = "2006-01-02T15:04Z"

// GC erases the expired records of a daemon's backup, or with DryRun only lists its windows.
type GC struct {
	Daemon daemonclient.Target
	DryRun bool
	// JSON selects one line of JSON for each window, instead of a table.
	JSON bool
	// Progress receives the progress of the erasure.
	Progress io.Writer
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

// Run waits for the erasure, and writes the decision for each window. conn is a connection to g.Daemon.
func (g GC) Run(ctx context.Context, conn *grpc.ClientConn, w io.Writer) error {
	stream, err := walbridgev1.NewAdminServiceClient(conn).RunGC(ctx, &walbridgev1.RunGCRequest{DryRun: g.DryRun})
	if err != nil {
		return g.Daemon.Explain(err)
	}
	t := console.Table{Header: "WINDOW\tSTATE\tKIND\tBROKER\tINCARNATION\tREASON"}
	counts := map[string]int{} // by state
	progress := progressPrinter{w: g.Progress}
	for {
		response, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		if status.Code(err) == codes.DeadlineExceeded && progress.remaining > 0 {
			return fmt.Errorf("timed out with %s left; the daemon continues the erasure, so run this command again to wait for it",
				human.Count(progress.remaining, "window"))
		}
		if err != nil {
			return errors.Join(t.Print(w), g.Daemon.Explain(err))
		}
		if response.GetProgress() != nil {
			progress.print(response.GetProgress())
			continue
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

// progressInterval is the minimum time between two lines of progress. An erasure can take days.
const progressInterval = 10 * time.Second

// progressPrinter prints the progress of an unfinished erasure.
type progressPrinter struct {
	w         io.Writer
	printedAt time.Time
	remaining int64
}

func (p *progressPrinter) print(progress *walbridgev1.ErasureProgress) {
	p.remaining = int64(progress.GetRemainingWindows())
	if p.remaining == 0 || time.Since(p.printedAt) < progressInterval {
		return
	}
	p.printedAt = time.Now()
	fmt.Fprintf(p.w, "erasing what had expired at %s: %d of %s left\n",
		progress.GetStarted().AsTime().Format(windowLayout), p.remaining, human.Count(int64(progress.GetWindows()), "window"))
}
