package catalog

import (
	"context"

	"golang.org/x/sync/semaphore"
)

const (
	// indexBudgetBytes bounds the stored size of the summaries or frame indexes that a reader holds at a time. They take about six times as
	// much memory once they are decoded. A larger one is read alone.
	indexBudgetBytes = 32 << 20
	// scannedWindowBytes stands for the summary of a window that has none, which the reader builds instead.
	scannedWindowBytes = indexBudgetBytes / 64
)

// indexBudget enforces indexBudgetBytes.
type indexBudget struct{ bytes *semaphore.Weighted }

func newIndexBudget() *indexBudget { return &indexBudget{semaphore.NewWeighted(indexBudgetBytes)} }

// reserve waits until there is room for a summary or an index.
func (m *indexBudget) reserve(ctx context.Context, bytes int64) (release func(), _ error) {
	bytes = min(bytes, indexBudgetBytes)
	if err := m.bytes.Acquire(ctx, bytes); err != nil {
		return nil, err
	}
	return func() { m.bytes.Release(bytes) }, nil
}
