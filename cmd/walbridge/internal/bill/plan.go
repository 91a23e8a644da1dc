package bill

import (
	"fmt"
	"maps"
	"slices"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/ledger"
)

const (
	// minShare is the fraction of the bill below which an action is not listed.
	minShare = 0.01
	// minItemShare is the fraction of the bill below which an action leaves out a topic or an application.
	minItemShare = 0.001
	// most is the fraction from which a topic counts as relayed, or as fed from one zone.
	most = 0.9
)

// plan is a sequence of actions, and the state in which they leave the cluster.
type plan struct {
	actions []Action
	result  *state
	// notes name the actions that the others have made worthless.
	notes []string
}

// A proposer returns an action with the state that follows from it. It must not change the state that it is given.
// minItem is minItemShare in dollars.
type proposer func(s *state, minItem float64) (Action, *state)

// newPlan takes the action with the largest net saving, and repeats that on the resulting state. The relay comes last,
// because it needs a minimum rate that the other actions can remove.
func newPlan(now *state) plan {
	total := now.cost()
	minSaved := minShare * total
	try := func(propose proposer, s *state) (Action, *state) {
		action, next := propose(s, minItemShare*total)
		action.Saved = s.cost() - next.cost()
		return action, next
	}

	p := plan{actions: []Action{}, result: now}
	var rejected []proposer
	for _, open := range [][]proposer{{useSelector, compress, linger, partitionByRack, moveLeaders}, {useRelay}} {
		for {
			best := Action{Saved: minSaved}
			var bestResult *state
			chosen := -1
			for i, propose := range open {
				action, next := try(propose, p.result)
				if action.Saved > best.Saved && now.in.isPossible(action) {
					best = action
					bestResult = next
					chosen = i
				}
			}
			if chosen < 0 {
				break
			}
			p.actions = append(p.actions, best)
			p.result = bestResult
			open = slices.Delete(open, chosen, chosen+1)
		}
		rejected = append(rejected, open...)
	}
	for _, propose := range rejected {
		action, _ := try(propose, now)
		if action.Saved > minSaved && !now.in.isPossible(action) {
			p.notes = append(p.notes, fmt.Sprintf("this action would save %s a month alone, if the agents could run it: %s",
				Dollars(action.Saved), action.Title))
		} else if action.Saved > minSaved {
			p.notes = append(p.notes, fmt.Sprintf("this alternative would save %s a month alone, but little after the actions: %s",
				Dollars(action.Saved), action.Title))
		}
	}
	return p
}

// isListedProducer reports whether an action can name the flow's producer.
func (f flow) isListedProducer() bool { return f.Direction == ledger.Produce && f.Topic != "" }

// producers sums the flows of the listed producers.
func (s *state) producers() map[topicClient]ledger.Counters {
	sums := map[topicClient]ledger.Counters{}
	for _, f := range s.flows {
		if f.isListedProducer() {
			sums[topicClientOf(f.Key)] = sums[topicClientOf(f.Key)].Plus(f.rates)
		}
	}
	return sums
}

// producerTotals sums the flows of each listed producer over its topics.
func (s *state) producerTotals() map[ledger.Client]ledger.Counters {
	sums := map[ledger.Client]ledger.Counters{}
	for _, f := range s.flows {
		if f.isListedProducer() {
			sums[f.Client] = sums[f.Client].Plus(f.rates)
		}
	}
	return sums
}

// sources returns the zone that produces most of a topic, for the topics that have one.
func (s *state) sources() map[string]string {
	type topicZone struct{ topic, zone string }
	totals := map[string]float64{}
	rates := map[topicZone]float64{}
	for _, f := range s.flows {
		if f.isListedProducer() {
			totals[f.Topic] += f.rates[ledger.RecordBytes]
			rates[topicZone{f.Topic, f.PeerZone}] += f.rates[ledger.RecordBytes]
		}
	}
	sources := map[string]string{}
	for key, rate := range rates {
		if key.zone != "" && rate > 0 && rate >= most*totals[key.topic] {
			sources[key.topic] = key.zone
		}
	}
	return sources
}

// worthChanging returns the applications whose share of a change is worth more than minItem. removed returns the bytes per
// second that the change removes from a producer's flow. Each is valued at what its topic costs per produced byte.
func (s *state) worthChanging(minItem float64, removed func(flow) float64) map[ledger.Application]bool {
	costs := s.topicCosts()
	volumes := map[string]float64{}
	for key, c := range s.producers() {
		volumes[key.topic] += c[ledger.RecordBytes]
	}
	values := map[ledger.Application]float64{}
	for _, f := range s.flows {
		if f.isListedProducer() && volumes[f.Topic] > 0 {
			values[f.Client.Application] += removed(f) / volumes[f.Topic] * costs[f.Topic]
		}
	}
	chosen := map[ledger.Application]bool{}
	for application, value := range values {
		if value > minItem {
			chosen[application] = true
		}
	}
	return chosen
}

// clientsOf returns the producers or consumers of some topics.
func (s *state) clientsOf(topics map[string]bool, direction ledger.Direction) clientSet {
	clients := clientSet{}
	for _, f := range s.flows {
		if f.Direction == direction && topics[f.Topic] {
			clients[f.Client] = true
		}
	}
	return clients
}

type clientSet map[ledger.Client]bool

func (c clientSet) sorted() []ledger.Client {
	return slices.SortedFunc(maps.Keys(c), ledger.Client.Compare)
}

func listOf[V any](names map[string]V) string { return List(slices.Sorted(maps.Keys(names))) }
