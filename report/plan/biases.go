package plan

import (
	"fmt"
	"slices"

	"github.com/walbridge/walbridge/internal/human"
	"github.com/walbridge/walbridge/report/cluster"
	"github.com/walbridge/walbridge/report/ledger"
)

// bias is a known error of the estimate. The bill marks each row that has it, and explains the mark in a note.
type bias struct {
	mark        string
	explanation string
	// topics and groups have the names of the rows.
	topics, groups []string
}

// findBiases returns the biases of an estimate.
func findBiases(c cluster.Cluster, load cluster.Load) []bias {
	var recompressed []string
	for topic, config := range c.Topics {
		if config.IsRecompressed {
			recompressed = append(recompressed, topic)
		}
	}
	var hiddenRacks []string
	for _, broker := range c.Brokers {
		if broker.Selector != cluster.SelectorNone { // Otherwise, a rack has no effect.
			hiddenRacks = load.HiddenRacks
		}
	}
	return []bias{
		{
			mark: "recompressed", topics: recompressed,
			explanation: "The broker recompresses the records, so the producers can send, and cost, much more than estimated.",
		},
		{
			mark: "lost segments", topics: load.Shrinking,
			explanation: "Retention or compaction often shrank the logs during the measurement, so the cost can be much higher.",
		},
		{
			mark: "old commits", groups: load.OldCommits,
			explanation: "The members count as keeping up. That is right if they only commit rarely, and too high if they are paused or slow.",
		},
		{
			mark: "rack unknown", groups: hiddenRacks,
			explanation: "The library does not show whether it sets a rack. If it does, the cost is lower.",
		},
	}
}

// markBias marks the rows that have a bias, and adds a note if there are any.
func (b *Bill) markBias(found bias) {
	var names []string
	for i, topic := range b.Topics {
		if topic.Now > 0 && slices.Contains(found.topics, topic.Name) {
			b.Topics[i].Biases = append(topic.Biases, found.mark)
			names = append(names, topic.Name)
		}
	}
	isAffected := map[ledger.Application]bool{}
	for _, id := range found.groups {
		isAffected[ledger.NewGroup(id)] = true
	}
	for i, application := range b.Applications {
		if application.Now > 0 && isAffected[application.Application] {
			b.Applications[i].Biases = append(application.Biases, found.mark)
			names = append(names, application.String())
		}
	}
	if len(names) > 0 {
		summary := fmt.Sprintf("The estimate is less certain for %s (%s).", human.ListUpTo(maxSummaryNames, names), found.mark)
		b.Notes = append(b.Notes, Note{Summary: summary, Detail: found.explanation, ChangesTotal: true})
	}
}
