package bill

import (
	"fmt"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/ledger"
	"github.com/walbridge/walbridge/cmd/walbridge/internal/library"
)

// minCompressible is the fraction of its bytes that compression must save a producer.
const minCompressible = 0.2

var savedBy = map[library.Codec]ledger.Counter{library.Zstd: ledger.ZstdSavedBytes, library.Gzip: ledger.GzipSavedBytes}

// compress proposes a codec for each producer whose samples shrank. The setting applies to all topics of a producer.
func compress(s *state, minItem float64) (Action, *state) {
	codecs := s.chooseCodecs()
	totals := s.producerTotals()
	isCompressible := func(c ledger.Client) bool {
		return totals[c].Share(savedBy[codecs[c]], ledger.RecordBytes) >= minCompressible
	}
	removed := func(f flow) float64 {
		if !isCompressible(f.Client) {
			return 0
		}
		return f.rates[savedBy[codecs[f.Client]]]
	}
	chosen := s.worthChanging(minItem, removed)

	next := s.clone()
	producers := clientSet{}
	topics := map[string]bool{}
	var before, after float64
	var recompressed []*flow
	for i := range next.flows {
		f := &next.flows[i]
		if !f.isListedProducer() || !chosen[f.Client.Application] || !isCompressible(f.Client) {
			continue
		}
		producers[f.Client] = true
		topics[f.Topic] = true
		before += f.rates[ledger.RecordBytes]
		after += f.rates[ledger.RecordBytes] - removed(*f)
		if s.cluster.Topics[f.Topic].IsRecompressed {
			recompressed = append(recompressed, f)
		} else {
			f.shrink(removed(*f))
		}
	}
	next.propagate(s)
	// The leader stores these records with the topic's codec, so their followers and consumers save nothing.
	for _, f := range recompressed {
		f.shrink(removed(*f))
	}

	consumers := s.clientsOf(topics, ledger.Consume)
	a := Action{
		Kind:  "compression",
		Title: fmt.Sprintf("Compress %s; a sample shrank by %.1f:1", listOf(topics), ratio(before, after)),
		Caveat: "It needs CPU time in the clients and the leaders. Check " +
			"consumers that did not run during the measurement: compressed batches stay in the log after an undo.",
		Affected: parties(producers, consumers),
	}
	a.Steps = s.zstdChecks(producers, codecs)
	usesGzip := false
	for _, c := range producers.sorted() {
		a.configure(c, Step{Settings: c.Library.CompressionSettings(codecs[c]), Text: "enable " + string(codecs[c]) + " compression"})
		usesGzip = usesGzip || codecs[c] == library.Gzip
	}
	if usesGzip {
		a.Caveat += " Gzip is chosen where a client may lack zstd, which needs less CPU time."
		for _, party := range a.Affected {
			obstacle := party.Library.ZstdPreparation()
			if obstacle != "" {
				a.Steps = append(a.Steps, Step{Client: &party, Text: "only if you prefer zstd, first " + obstacle})
			}
		}
	}
	return a, next
}

// zstdChecks returns a step for each client that would write or read zstd, and that may fail to.
func (s *state) zstdChecks(producers clientSet, codecs map[ledger.Client]library.Codec) (steps []Step) {
	writers := clientSet{}
	topics := map[string]bool{}
	for key := range s.producers() {
		if producers[key.client] && codecs[key.client] == library.Zstd {
			writers[key.client] = true
			topics[key.topic] = true
		}
	}
	for _, party := range parties(writers, s.clientsOf(topics, ledger.Consume)) {
		if requirement := party.Library.ZstdRequirement(); requirement != "" {
			steps = append(steps, Step{Client: &party, Text: "first check that " + requirement +
				", or it stops at the first zstd batch; otherwise use gzip instead of zstd below"})
		}
	}
	return steps
}

// chooseCodecs returns zstd for a producer if it and all consumers of all its topics support zstd without an optional
// package. It returns gzip for the others, and whenever consumers may be missing from the measurement.
func (s *state) chooseCodecs() map[ledger.Client]library.Codec {
	hasConsumer := map[string]bool{}
	mayLackZstd := map[string]bool{}
	var consumed, unlisted float64
	for _, f := range s.flows {
		if f.Direction != ledger.Consume {
			continue
		}
		consumed += f.rates[ledger.RecordBytes]
		if f.Topic == "" {
			unlisted += f.rates[ledger.RecordBytes]
		}
		hasConsumer[f.Topic] = true
		if !f.Client.Library.AlwaysIncludesZstd() {
			mayLackZstd[f.Topic] = true
		}
	}
	hasUnlistedConsumers := unlisted > minItemShare*consumed

	codecs := map[ledger.Client]library.Codec{}
	for key := range s.producers() {
		isSafe := !hasUnlistedConsumers && hasConsumer[key.topic] && !mayLackZstd[key.topic] && key.client.Library.AlwaysIncludesZstd()
		if !isSafe {
			codecs[key.client] = library.Gzip
		} else if codecs[key.client] == "" {
			codecs[key.client] = library.Zstd
		}
	}
	return codecs
}

// shrink removes record bytes from a producer's flow, and keeps the shares that are keyed, transactional and acks=all.
func (f *flow) shrink(bytesPerSecond float64) {
	factor := ratio(f.rates[ledger.RecordBytes]-bytesPerSecond, f.rates[ledger.RecordBytes])
	for _, c := range []ledger.Counter{ledger.RecordBytes, ledger.UnkeyedBytes, ledger.AcksAllBytes, ledger.TransactionalBytes} {
		f.rates[c] *= factor
	}
}
