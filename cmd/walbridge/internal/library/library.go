// Package library knows what Kafka's client libraries support, and what they call their settings.
package library

import (
	"fmt"
	"slices"
	"strings"
)

// Library is the name and version that a client has sent (KIP-511), such as "apache-kafka-java 4.4.0". Old versions
// and some libraries, such as KafkaJS and kafka-go, send none.
type Library string

// family groups the libraries that have the same settings.
type family int

const (
	unknown family = iota
	java
	// librdkafka is the library itself, whose codecs are build options.
	librdkafka
	// confluent is one of Confluent's bindings, which bundle a librdkafka with all codecs.
	confluent
	franzGo
	sarama
	python
)

func (l Library) family() family {
	name, _, _ := strings.Cut(string(l), " ")
	switch {
	case name == "apache-kafka-java":
		return java
	case name == "librdkafka":
		return librdkafka
	case strings.HasPrefix(name, "confluent-kafka-"):
		return confluent
	case name == "kgo":
		return franzGo
	case name == "sarama":
		return sarama
	case name == "kafka-python" || name == "aiokafka":
		return python
	}
	return unknown
}

func (l Library) isAtLeast(major, minor int) bool {
	_, text, _ := strings.Cut(string(l), " ")
	version := make([]int, 2)
	_, _ = fmt.Sscanf(strings.TrimPrefix(text, "v"), "%d.%d", &version[0], &version[1]) // Zeros mean an old version.
	return slices.Compare(version, []int{major, minor}) >= 0
}

// String returns the name to show.
func (l Library) String() string {
	if l == "" || strings.HasPrefix(string(l), "unknown") { // Kafka substitutes that for a missing name.
		return "unknown library"
	}
	return string(l)
}

// IsJava reports whether it is Apache Kafka's own client.
func (l Library) IsJava() bool { return l.family() == java }

// MayIgnoreRedirects reports whether a consumer keeps fetching from the leader, at least if it has no rack. The source is
// docs/guides/fetch-from-follower.md.
func (l Library) MayIgnoreRedirects() bool {
	name, _, _ := strings.Cut(string(l), " ")
	return name == "aiokafka" || name == "kafka-python" && l.isAtLeast(3, 0) || strings.Contains(name, "platformatic")
}

// Codec is a compression codec.
type Codec string

const (
	Zstd Codec = "zstd"
	// Gzip needs no optional package in any of the common libraries.
	Gzip Codec = "gzip"
)

// ZstdRequirement returns what a library that always includes zstd needs to use it, or "" if it needs nothing.
func (l Library) ZstdRequirement() string {
	if l.family() == java { // zstd-jni extracts its native library there.
		return "java.io.tmpdir is writable and not mounted noexec"
	}
	if l.family() == sarama {
		return "Config.Version is at least V2_1_0_0"
	}
	return ""
}

// ZstdObstacle returns what must be done before a client can rely on zstd, or "" if every installation includes it.
func (l Library) ZstdObstacle() string {
	switch l.family() {
	case java, confluent, franzGo, sarama:
		return ""
	case librdkafka:
		return "check that builtin.features lists zstd"
	case python:
		return "install its optional zstd package"
	}
	return "check that it supports zstd"
}

// CompressionSettings returns the producer settings for a codec, or nil if they are unknown.
func (l Library) CompressionSettings(codec Codec) []string {
	switch l.family() {
	case java, librdkafka, confluent:
		return []string{"compression.type=" + string(codec)}
	case franzGo:
		name := map[Codec]string{Zstd: "Zstd", Gzip: "Gzip"}[codec]
		return []string{"kgo.ProducerBatchCompression(kgo." + name + "Compression())"}
	case sarama:
		return []string{"Producer.Compression=sarama.Compression" + strings.ToUpper(string(codec))}
	case python:
		return []string{fmt.Sprintf("compression_type=%q", codec)}
	}
	return nil
}

// LingerSettings returns the producer settings that keep a batch open for some milliseconds, or nil if they are unknown.
func (l Library) LingerSettings(ms int) []string {
	switch l.family() {
	case java, librdkafka, confluent:
		return []string{fmt.Sprintf("linger.ms=%d", ms)}
	case franzGo:
		return []string{fmt.Sprintf("kgo.ProducerLinger(%d*time.Millisecond)", ms)}
	case sarama:
		return []string{fmt.Sprintf("Producer.Flush.Frequency=%d*time.Millisecond", ms)}
	case python:
		return []string{fmt.Sprintf("linger_ms=%d", ms)}
	}
	return nil
}

// RackAwareSettings returns the producer settings of KIP-1123, or nil if the library lacks them.
func (l Library) RackAwareSettings(zone string) []string {
	switch {
	case l.family() == java && l.isAtLeast(4, 4):
		return []string{"partitioner.rack.aware=true", "client.rack=" + zone}
	case l.family() == franzGo && l.isAtLeast(1, 22):
		return []string{"kgo.RackAwarePartitioning()", fmt.Sprintf("kgo.Rack(%q)", zone)}
	}
	return nil
}

// HasRackAwarePartitioning reports whether the library implements KIP-1123.
func (l Library) HasRackAwarePartitioning() bool { return l.RackAwareSettings("") != nil }

// RelaySettings returns the settings of docs/guides/producers.md for a library other than Java. It returns nil if the
// defaults suffice, or if the library is untested. The producer fails to start with them unless the condition holds.
// keepLinger leaves out linger.ms.
func (l Library) RelaySettings(keepLinger bool) (settings []string, condition string) {
	switch l.family() {
	case librdkafka, confluent:
		settings = []string{"enable.idempotence=true"}
		if !keepLinger {
			settings = append(settings, "linger.ms=10")
		}
		return settings, "it sets neither max.in.flight above 5 nor retries=0"
	case sarama:
		return []string{"Producer.Idempotent=true", "Net.MaxOpenRequests=1"}, "Producer.Retry.Max is at least 1"
	}
	return nil, ""
}
