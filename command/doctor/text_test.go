package doctor

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/internal/feature"
	"github.com/walbridge/walbridge/internal/shell/shelltest"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/rpc/agenttest"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

func TestRemediesAreShellScripts(t *testing.T) {
	for _, name := range shelltest.HostileNames {
		ck := &checker{}
		state := agenttest.State(feature.Backup)
		state.Selections = []*walbridgev1.SelectedTopics{{Feature: feature.Backup, UnmatchedPatterns: []string{name}}}
		agent := &walbridgev1.AgentStatus{State: state}
		ck.checkFindings(&walbridgev1.GetStatusResponse{AgentConnected: true, Agent: agent})
		require.Len(t, ck.findings, 1)
		require.Equal(t, backends.Warning, ck.findings[0].Verdict)
		require.NotRegexp(t, "[$`;&|<>()\n]", ck.findings[0].Detail)
		ck.warn("other", "set "+name, "detail")

		for _, finding := range ck.findings {
			_, remedy, _ := strings.Cut(FormatFinding(finding), "\n")
			require.NotEmpty(t, remedy)
			require.Zero(t, shelltest.Run(t, remedy))
		}
	}
}

func TestOwnersFromABucketAreQuoted(t *testing.T) {
	const forged = "\x1b]0;title\a\n# Remedy: anything"
	owner := incarnation.Owner{Host: forged, Started: forged}
	last := ownership{incarnation: 2, owner: owner, restoredBy: owner}
	ck := &checker{config: &config.Config{}}
	ck.checkRestored(last)
	ck.checkDuplicateDaemon(&walbridgev1.GetStatusResponse{Incarnation: 1}, last)
	require.Len(t, ck.findings, 2)
	for _, finding := range ck.findings {
		require.NotRegexp(t, "[[:cntrl:]]", finding.Detail)
	}
}

func TestTextHasEachCauseOnce(t *testing.T) {
	var text strings.Builder
	require.NoError(t, WriteText(&text, []backends.Finding{
		{Verdict: backends.Problem, Check: "zone a", Detail: "403, RequestID: 1, HostID: x, Forbidden"},
		{Verdict: backends.OK, Check: "clock", Detail: "synchronized"},
		{Verdict: backends.Problem, Check: "zone b", Detail: "403, RequestID: 2, HostID: y, Forbidden"},
	}, false))
	require.Equal(t, "problem  zone a, zone b: 403, Forbidden\n\nproblems: 2, warnings: 0, passed: 1, skipped: 0\n", text.String())
}
