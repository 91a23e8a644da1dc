package main

import "github.com/stretchr/testify/assert"

// lossGroup returns the period of acknowledged acks=1 records that a crash of the leader loses, in virtual time.
func lossGroup(t *trial) (rows []Row) {
	newSimulation := func(s simulation) *simulation {
		s.Partitions, s.Rate, s.Seconds, s.Producer = bulkPartitions, lowRate, 10, map[string]string{"acks": "1"}
		s.pace(lowRate, 0)
		return &s
	}
	stock, express, regional := newSimulation(simulation{Stock: true}), newSimulation(simulation{}), newSimulation(simulation{Regional: true})
	simulate(t, []*simulation{stock, express, regional})

	windows := func(r simulationResult) []float64 { return r.LossWindowMs }
	rows = append(comparison{express, stock}.latencyRows("loss.window", "", windows),
		comparison{regional, stock}.latencyRows("loss.window", "/regional", windows)...)
	for _, row := range rows {
		assert.Greater(t, row.Value, row.Baseline, "%s: a record cannot be in a bucket before a direct follower has it", row.Name)
	}
	return rows
}
