package agenttest

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/walbridge/walbridge/internal/feature"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// State returns the state of an agent on which these features run. The relay and both kinds of backup are off otherwise.
func State(running ...feature.Name) *walbridgev1.AgentState {
	state := &walbridgev1.AgentState{UsesDaemon: true}
	for _, name := range running {
		state.Features = append(state.Features, &walbridgev1.FeatureStatus{Name: name, State: feature.Running})
	}
	for _, name := range []feature.Name{feature.Relay, feature.Backup, feature.SyncBackup} {
		if !slices.Contains(running, name) {
			state.Features = append(state.Features, &walbridgev1.FeatureStatus{Name: name, State: feature.Off})
		}
	}
	return state
}

// KeepReporting reports a state as an agent does, until ctx is done. It ignores errors, because the daemon may be down.
func KeepReporting(ctx context.Context, conn grpc.ClientConnInterface, state *walbridgev1.AgentState) {
	for tick := time.Tick(time.Second); ; {
		_, _ = walbridgev1.NewAgentServiceClient(conn).ReportAgent(ctx, &walbridgev1.ReportAgentRequest{State: state})
		select {
		case <-tick:
		case <-ctx.Done():
			return
		}
	}
}
