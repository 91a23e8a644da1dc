package catalog

import (
	"iter"

	"google.golang.org/protobuf/encoding/protowire"
)

// The numbers of fields in frame.proto: in WindowSummary, in SectionGroup, and in Entry.
const (
	groupsField                         = 1
	lastEntryField, repeatsLineageField = 1, 6
	topicField, restorableField         = 2, 5
)

// withoutOtherTopics returns an encoded WindowSummary without most groups of the topics that hasTopic rejects, which takes a fraction of
// the time of decoding them. It keeps whatever it does not recognize, so that the decoder still rejects a malformed summary.
func withoutOtherTopics(summary []byte, hasTopic func(name string) bool) (kept []byte) {
	var topic string
	var isSelected bool
	// lineageSource is the last group with a lineage of its own, unless that is in kept. The following groups may repeat its lineage.
	var lineageSource []byte
	for rest := summary; len(rest) > 0; {
		number, kind, length := protowire.ConsumeField(rest)
		if length < 0 || number != groupsField || kind != protowire.BytesType {
			return summary
		}
		field := rest[:length]
		rest = rest[length:]

		group := peekGroup(field)
		if len(group.topic) > 0 && string(group.topic) != topic {
			topic = string(group.topic)
			isSelected = hasTopic(topic)
		}
		if !group.repeatsLineage {
			lineageSource = nil
		}
		switch {
		case isSelected || len(group.topic) == 0:
			kept = append(append(kept, lineageSource...), field...)
			lineageSource = nil
		case !group.repeatsLineage:
			lineageSource = field
		}
	}
	return kept
}

// peekedGroup has some fields of an encoded SectionGroup.
type peekedGroup struct {
	// topic is empty unless the group is restorable.
	topic          []byte
	repeatsLineage bool
}

// peekGroup reads one element of WindowSummary.groups, with its tag.
func peekGroup(field []byte) (peeked peekedGroup) {
	var entry []byte
	for _, group := range fieldsOf(field) {
		for number, value := range fieldsOf(group) {
			switch number {
			case lastEntryField:
				entry = value
			case repeatsLineageField:
				peeked.repeatsLineage = isTrue(value)
			}
		}
	}
	var topic []byte
	for number, value := range fieldsOf(entry) {
		if number == topicField {
			topic = value
		}
		if number == restorableField && isTrue(value) {
			peeked.topic = topic
			break
		}
	}
	return peeked
}

func isTrue(varint []byte) bool {
	value, _ := protowire.ConsumeVarint(varint)
	return value != 0
}

// fieldsOf yields the number and the encoded value of each field, without any length prefix. It stops at a malformed field.
func fieldsOf(message []byte) iter.Seq2[protowire.Number, []byte] {
	return func(yield func(protowire.Number, []byte) bool) {
		for len(message) > 0 {
			number, kind, tagLength := protowire.ConsumeTag(message)
			if tagLength < 0 {
				return
			}
			length := protowire.ConsumeFieldValue(number, kind, message[tagLength:])
			if length < 0 {
				return
			}
			value := message[tagLength : tagLength+length]
			message = message[tagLength+length:]
			if kind == protowire.BytesType {
				value, _ = protowire.ConsumeBytes(value)
			}
			if !yield(number, value) {
				return
			}
		}
	}
}
