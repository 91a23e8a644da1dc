package replay

import (
	"encoding/base64"
	"encoding/binary"
)

// isStreamsMetadata reports whether an offset's metadata has the format of Kafka Streams, which holds only times (TopicPartitionMetadata
// and ProcessorMetadata in Kafka). It is the base64 form of a version byte and the partition's time. Version 2 adds named values.
func isStreamsMetadata(metadata string) bool {
	const timeBytes, lengthBytes = 8, 4
	decoded, err := base64.StdEncoding.DecodeString(metadata)
	if err != nil || len(decoded) < 1+timeBytes {
		return false
	}
	version, values := decoded[0], decoded[1+timeBytes:]
	for version == 2 && len(values) >= lengthBytes {
		size := lengthBytes + int64(binary.BigEndian.Uint32(values)) + timeBytes
		if size > int64(len(values)) {
			return false
		}
		values = values[size:]
	}
	return (version == 1 || version == 2) && len(values) == 0
}
