package rpc

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// The agent of a fenced broker keeps reporting, but without pins.
func TestPinsAgeWhileTheBrokerIsFenced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Service
		s.agent.record(&walbridgev1.ReportAgentRequest{Report: &walbridgev1.AgentReport{RetentionPins: &walbridgev1.RetentionPins{}}})
		time.Sleep(time.Minute)
		s.agent.record(&walbridgev1.ReportAgentRequest{Report: &walbridgev1.AgentReport{}})
		pins, age := s.RetentionPins()
		require.NotNil(t, pins)
		require.Equal(t, time.Minute, age)
	})
}
