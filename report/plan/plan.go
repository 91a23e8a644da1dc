package plan

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/walbridge/walbridge/internal/feature"
	"github.com/walbridge/walbridge/report/ledger"
)

// plan is a sequence of actions, together with the state in which they leave the cluster.
type plan struct {
	actions      []Action
	result       *state
	relayOptions []RelayOption
	agentBenefit *Note
	// notes explain why the relay is not among the actions, or leaves out topics.
	notes []Note
}

// A proposer returns one kind of action for a state, and the state that the action would lead to. It must not change the
// state that it is given, and need not set the action's savings and owners. If it has nothing to propose, the two states cost
// the same.
type proposer func(*state) (Action, *state)

// newPlan chooses the action with the largest saving, and repeats that on the resulting state. It does not search for the
// best order, because an operator takes the actions one at a time, and may stop after any of them.
//
// The relay comes last. It saves money only above a minimum rate, and the other actions can take a leader below that rate.
func newPlan(measured *state) plan {
	p := plan{actions: []Action{}, result: measured} // JSON must have an empty list instead of null.
	if measured.cluster.ForbidsAgent {
		// All other actions need the agent for their data or for their steps.
		p.addLargestFirst(proposeClientRack)
		return p
	}
	p.addLargestFirst(proposeSelector, proposeClientRack, proposeCompression, proposeLinger, proposeRackAwareness)
	p.considerRelay(measured)
	return p
}

// addLargestFirst adds actions to the plan, at most one from each proposer, until none of the remaining actions saves enough.
func (p *plan) addLargestFirst(remaining ...proposer) {
	for {
		var best Action
		var bestResult *state
		var bestIndex int
		costToBeat := p.result.totalCost() - p.result.env.minActionSaving
		for i, propose := range remaining {
			action, result := propose(p.result)
			cost := result.totalCost()
			if cost < costToBeat {
				best = action
				bestResult = result
				bestIndex = i
				costToBeat = cost
			}
		}
		if bestResult == nil {
			return
		}
		p.add(best, bestResult)
		remaining = slices.Delete(remaining, bestIndex, bestIndex+1)
	}
}

// add appends an action that leads to a state. It sets the action's savings and owners.
func (p *plan) add(action Action, result *state) {
	before := p.result.sumCosts()
	after := result.sumCosts()
	action.Saved = before.total.dollars - after.total.dollars

	for _, topic := range slices.Sorted(maps.Keys(before.topics)) {
		saved := before.topics[topic].total().dollars - after.topics[topic].total().dollars
		if math.Abs(saved) >= halfCent {
			action.Topics = append(action.Topics, TopicSaving{Name: topic, Saved: saved})
		}
	}
	slices.SortStableFunc(action.Topics, func(a, b TopicSaving) int { return cmp.Compare(b.Saved, a.Saved) })

	for _, application := range slices.SortedFunc(maps.Keys(before.applications), ledger.Application.Compare) {
		saved := before.applications[application].total().dollars - after.applications[application].total().dollars
		if math.Abs(saved) >= halfCent {
			action.Applications = append(action.Applications, ApplicationSaving{Application: application, Saved: saved})
		}
	}
	slices.SortStableFunc(action.Applications, func(a, b ApplicationSaving) int { return cmp.Compare(b.Saved, a.Saved) })

	action.Owners = action.listOwners()
	p.actions = append(p.actions, action)
	p.result = result
}

// considerRelay adds the relay as the last action, or as a benefit of the agent, or explains why it is neither.
func (p *plan) considerRelay(measured *state) {
	env := measured.env
	choice := p.result.chooseRelay()
	isWorthwhile := choice.option.Saved > env.minActionSaving
	if isWorthwhile {
		p.relayOptions = choice.options
	}

	p.notes = p.result.transactionNotes(choice)

	var reason string
	switch {
	case len(env.brokersWithoutAgent()) > 0:
		p.agentBenefit = describeAgentBenefit(choice, isWorthwhile)
	case isWorthwhile && env.canRun(feature.Relay):
		p.add(p.result.relayAction(choice), choice.result)
	case isWorthwhile:
		reason = fmt.Sprintf("it would save %s, but some agents cannot run it", choice.describeSavings())
	case len(p.notes) > 0: // That note is the reason.
	case measured.chooseRelay().option.Saved > env.minActionSaving:
		reason = "it would save money today, but too little after the actions have lowered the load"
	default:
		reason = choice.option.NoSavingReason
	}
	if reason != "" {
		p.notes = append(p.notes, Note{Summary: "The relay is not recommended: " + reason + "."})
	}
}

func describeAgentBenefit(relay relayChoice, isRelayWorthwhile bool) *Note {
	note := &Note{
		Summary: "Walbridge's agent would measure the bill, and keep recent Java, librdkafka and Sarama consumers in their zone " +
			"with no change to them.",
		Detail: "The agent is a jar that each broker loads after one rolling restart. It counts every client, including producers " +
			"and consumers without a group, so that the report can also recommend compression and batching.",
	}
	if isRelayWorthwhile {
		note.Summary += fmt.Sprintf(" Its relay would also save up to %s.", relay.describeSavings())
		note.Detail += fmt.Sprintf(" Many regions have no zonal buckets, such as S3 Express. The relay would replicate %s through %s buckets, and add about %.0f ms of latency to them.",
			relay.result.listByCost(relay.topics), relay.option.Class, relay.option.AddedMS)
		note.Detail += " It does not suit topics with transactions, which only the agent detects."
	}
	return note
}
