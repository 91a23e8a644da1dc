package replay

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/recovery/logreader"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/format/recordbatch"
)

// sample identifies a record that a target has.
type sample struct {
	timestamp time.Time
	digest    *digest
}

func newSample(r *kgo.Record) *sample {
	s := &sample{timestamp: r.Timestamp, digest: newDigest(0)}
	s.digest.add(r)
	return s
}

func (s *sample) matches(r *kgo.Record) bool {
	return r.Timestamp.UnixMilli() == s.timestamp.UnixMilli() && newSample(r).digest.equals(s.digest)
}

// findOverlaps sets r.overlaps. It looks for the sample of each differing partition in the whole stored log, because a replay with other
// flags may have begun anywhere. A client's new record is usually later than all sections, so only their indexes are read.
func (r *resumption) findOverlaps(ctx context.Context, source *Source) error {
	search := &Source{}
	outputs := map[*partition]*output{}
	suspects := map[*Target]bool{}
	for _, stage := range source.stages {
		search.Then(stage.store)
		for _, p := range stage.partitions {
			compared := r.comparisons[p.output]
			if compared == nil || compared.sample == nil || compared.isEqual() {
				continue
			}
			whole := search.Add([]catalog.Log{p.log}).partitions[0]
			whole.log.IncludeDeleted()
			whole.period.Since = compared.sample.timestamp
			outputs[whole], suspects[p.output.target] = p.output, true
		}
	}
	found := func(t *Target) (isLast bool) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.overlaps[t] = true
		return len(r.overlaps) == len(suspects)
	}
	known := func(p *partition) storedlog.Range { return p.log.Known() }
	return search.inspect(ctx, known, func(p *partition, c logreader.Chunk, decoder *decoder) error {
		o := outputs[p]
		for batch := range recordbatch.All(c.Batches) {
			decoded, _ := decoder.decode(batch) // No replay has written a batch that cannot be decoded.
			for i := range decoded.records {
				if r.comparisons[o].sample.matches(&decoded.records[i]) && found(o.target) {
					return errComplete
				}
			}
		}
		return nil
	})
}
