package catalog

import (
	"cmp"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

// storedPin is a pin, with a copy of the fields that decide what it retains, and which topics are awaited.
// Those take a tenth of the memory of its message.
type storedPin struct {
	key                                       partitionKey
	leaderEpoch                               int32
	logStartOffset, copiedBelow, reportedAtMs int64
	isSelected                                bool
	// message is nil if a [PinsReader] has dropped it.
	message *framev1.Pin
}

func newStoredPin(pin *framev1.Pin) storedPin {
	return storedPin{
		key: keyOfPin(pin), leaderEpoch: pin.GetLeaderEpoch(), logStartOffset: pin.GetLogStartOffset(), copiedBelow: pin.GetCopiedBelow(),
		reportedAtMs: pin.GetReportedAtMs(), isSelected: IsSelected(pin), message: pin,
	}
}

// isLaterThan reports whether a pin was reported after another pin of its partition. It compares no two clocks, because only one broker
// leads in a leader epoch.
func (s storedPin) isLaterThan(other *framev1.Pin) bool {
	return cmp.Or(cmp.Compare(s.leaderEpoch, other.GetLeaderEpoch()), cmp.Compare(s.reportedAtMs, other.GetReportedAtMs())) > 0
}

// pinIndex has one pin of each partition.
type pinIndex map[partitionKey]*storedPin

// at returns the zero value for a partition without a pin.
func (x pinIndex) at(key partitionKey) storedPin {
	if pin := x[key]; pin != nil {
		return *pin
	}
	return storedPin{}
}

// keepLatest adds a pin, unless its partition has one of the same or a later leader epoch.
func (x pinIndex) keepLatest(pin *storedPin) {
	if other := x[pin.key]; other == nil || pin.leaderEpoch > other.leaderEpoch {
		x[pin.key] = pin
	}
}
