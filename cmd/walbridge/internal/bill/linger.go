package bill

import (
	"fmt"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/ledger"
)

const (
	// lingerMS is the setting for which the agents count mergeable batches.
	lingerMS = 100
	// batchHeaderBytes is the size of a record batch without records.
	batchHeaderBytes = 61
	// minMergeable is the fraction of a producer's batches that must disappear. Jitter makes up to half of the batches
	// look mergeable if a producer already lingers that long.
	minMergeable = 0.5
)

// linger proposes linger.ms for producers whose batches are so small that their headers and requests are the cost.
func linger(s *state, minItem float64) (Action, *state) {
	totals := s.producerTotals()
	hasSmallBatches := func(c ledger.Client) bool {
		return totals[c].Share(ledger.MergeableBatches, ledger.Batches) > minMergeable
	}
	chosen := s.worthChanging(minItem, func(f flow) float64 {
		if !hasSmallBatches(f.Client) {
			return 0
		}
		return s.in.Network.WireBytes(f.rates) - s.in.Network.WireBytes(f.merged().rates)
	})

	next := s.clone()
	producers := clientSet{}
	topics := map[string]bool{}
	for i, f := range next.flows {
		if f.isListedProducer() && chosen[f.Client.Application] && hasSmallBatches(f.Client) {
			producers[f.Client] = true
			topics[f.Topic] = true
			next.flows[i] = f.merged()
		}
	}
	next.lingering = producers
	next.propagate(s)

	a := Action{
		Kind:  "linger",
		Title: "Send larger batches to " + listOf(topics),
		Caveat: fmt.Sprintf("It delays records by up to %d ms. Do not apply it to a producer whose threads wait for each record: "+
			"each would send at most %d records per second. The brokers cannot detect such producers, so the saving includes them. "+
			"Larger batches also compress better, which is not counted.",
			lingerMS, 1000/lingerMS),
		IsUpperBound: true,
		Affected:     parties(producers, s.clientsOf(topics, ledger.Consume)),
	}
	for _, c := range producers.sorted() {
		a.configure(c, Step{
			Condition: "it does not wait for each record",
			Settings:  c.Library.LingerSettings(lingerMS),
			Text:      fmt.Sprintf("collect records for %d ms before sending a batch", lingerMS),
		})
	}
	return a, next
}

// merged returns a producer's flow without the headers and the requests of its mergeable batches.
func (f flow) merged() flow {
	remaining := 1 - f.rates.Share(ledger.MergeableBatches, ledger.Batches)
	f.shrink(f.rates[ledger.MergeableBatches] * batchHeaderBytes)
	for _, c := range []ledger.Counter{ledger.Batches, ledger.ProtocolBytes, ledger.Writes, ledger.EncryptedWrites} {
		f.rates[c] *= remaining
	}
	f.rates[ledger.MergeableBatches] = 0
	return f
}
