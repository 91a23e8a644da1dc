package agenttest

import (
	"time"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// History is a cluster's metadata log, which grows by one batch a second. The batch at offset 0 has the time Start.
type History struct {
	Start time.Time
	// ForkOffset is the first offset at which the log has the batches of a second controller, or 0.
	ForkOffset int64
}

// End returns the last offset.
func (h History) End() int64 { return int64(time.Since(h.Start) / time.Second) }

// Mark returns the mark of an offset.
func (h History) Mark(offset int64) *framev1.Mark {
	mark := &framev1.Mark{Offset: offset, Epoch: 1, AppendTimeMs: h.Start.UnixMilli() + 1000*offset}
	if h.ForkOffset > 0 && offset >= h.ForkOffset {
		mark.Epoch, mark.Crc = 2, 1
	}
	return mark
}

// Describe sets what an agent reports about the log, if its daemon has named some offsets.
func (h History) Describe(process *walbridgev1.BrokerProcess, offsets []int64) *walbridgev1.BrokerProcess {
	end := h.End()
	process.ReadsMarks, process.Applied, process.Found = true, h.Mark(end), nil
	for _, offset := range offsets {
		if offset <= end {
			process.Found = append(process.Found, h.Mark(offset))
		}
	}
	return process
}
