package fork

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

const (
	// earlierProcess stands for a broker ID. Its mark is the last one that the broker's previous process has reported to this daemon.
	earlierProcess = -1
	// maxWritten is how many writes of the pins can fail before the daemon takes its own stored mark for another daemon's. That only
	// makes it wait for one more report.
	maxWritten = 64
)

// marks has the marks with which a broker's metadata log is compared.
type marks struct {
	broker int32
	// byBroker is nil until the pins have been read. It omits the marks that this daemon has written.
	byBroker map[int32]*framev1.Mark
	// written has the last marks that this daemon has tried to store.
	written []*framev1.Mark
}

func (m *marks) isLoaded() bool { return m.byBroker != nil }

func (m *marks) isEmpty() bool { return len(m.byBroker) == 0 }

// load takes the stored marks. A mark stays until the process has looked it up, or a log that is behind would never reach any.
func (m *marks) load(stored map[int32]*framev1.Mark, process *walbridgev1.BrokerProcess) {
	if m.byBroker == nil {
		m.byBroker = map[int32]*framev1.Mark{}
	}
	for broker, mark := range stored {
		isWritten := broker == m.broker && slices.ContainsFunc(m.written, func(w *framev1.Mark) bool { return proto.Equal(w, mark) })
		earlier := m.byBroker[broker]
		if !isWritten && (earlier == nil || lookUp(process, earlier) != nil) {
			m.byBroker[broker] = mark
		}
	}
}

func (m *marks) addWritten(mark *framev1.Mark) {
	m.written = append(m.written[max(0, len(m.written)+1-maxWritten):], mark)
}

// keepEarlierProcess adds the last mark of a process that has ended, which may be nil. A cluster without pins has nothing to protect.
func (m *marks) keepEarlierProcess(mark *framev1.Mark) {
	if mark != nil && len(m.written) > 0 {
		m.byBroker[earlierProcess] = mark
	}
}

func (m *marks) offsets() []int64 {
	var offsets []int64
	for _, mark := range m.byBroker {
		offsets = append(offsets, mark.GetOffset())
	}
	slices.Sort(offsets)
	return slices.Compact(offsets)
}

// differFrom reports whether the log of a process has another batch at a mark. It ignores the epoch, because Kafka's CRC does not cover
// that, and so a damaged disk could change it.
func (m *marks) differFrom(process *walbridgev1.BrokerProcess) bool {
	for _, mark := range m.byBroker {
		found := lookUp(process, mark)
		isSame := found.GetAppendTimeMs() == mark.GetAppendTimeMs() && found.GetCrc() == mark.GetCrc()
		if isKnown(mark) && isKnown(found) && !isSame {
			return true
		}
	}
	return false
}

// comparison describes a log that differs from no mark.
type comparison struct {
	// hasWitness reports whether the log matches a mark that no fork from disks can have: one from the current controller epoch, or
	// from after the registration of the process. A fork elects a controller before its brokers register.
	hasWitness bool
	// ahead is the highest mark that the broker has not applied, or nil.
	ahead *framev1.Mark
	// lacksAnswer reports whether any mark is not looked up yet, and lacksOwn whether the broker's own is not. Another daemon has stored
	// that one, and a write would replace it.
	lacksAnswer, lacksOwn bool
	// hasTrimmed reports whether the log no longer has the batch of a mark.
	hasTrimmed bool
}

func (m *marks) compare(process *walbridgev1.BrokerProcess) comparison {
	var c comparison
	applied := process.GetApplied()
	for broker, mark := range m.byBroker {
		found := lookUp(process, mark)
		switch {
		case found == nil:
			c.lacksAnswer = true
			c.lacksOwn = c.lacksOwn || broker == m.broker
			if applied != nil && mark.GetOffset() > max(applied.GetOffset(), c.ahead.GetOffset()) {
				c.ahead = mark
			}
		case !isKnown(found):
			c.hasTrimmed = true
		case isKnown(mark):
			isAfterRegistration := process.BrokerEpoch != nil && mark.GetOffset() >= process.GetBrokerEpoch()
			c.hasWitness = c.hasWitness || mark.GetEpoch() == applied.GetEpoch() || isAfterRegistration
		}
	}
	return c
}

// lookUp returns what the log of a process has at the offset of a mark, or nil if the agent has not reported that.
func lookUp(process *walbridgev1.BrokerProcess, mark *framev1.Mark) *framev1.Mark {
	for _, found := range process.GetFound() {
		if found.GetOffset() == mark.GetOffset() {
			return found
		}
	}
	return nil
}

// isKnown reports whether a mark, which may be nil, identifies a batch and not only an offset.
func isKnown(mark *framev1.Mark) bool { return mark.GetAppendTimeMs() != 0 }

func waitingForOffset(applied, ahead *framev1.Mark) string {
	return fmt.Sprintf("the broker's metadata offset %d to reach %d, which the stored pins have", applied.GetOffset(), ahead.GetOffset())
}
