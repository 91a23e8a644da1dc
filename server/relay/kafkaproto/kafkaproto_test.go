package kafkaproto

import (
	"bytes"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// request serializes r without its length prefix.
func request(r kmsg.Request) []byte {
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID("broker-2-fetcher-0")).AppendRequest(nil, r, 7)[4:]
}

func followerFetch(version int16) *kmsg.FetchRequest {
	r := kmsg.NewPtrFetchRequest()
	r.Version = version
	r.ReplicaState.ID, r.ReplicaState.Epoch = 2, 99
	r.SessionID, r.SessionEpoch, r.Rack = 11, 3, "zone-b"
	for i := range 3 {
		t := kmsg.NewFetchRequestTopic()
		t.TopicID = [16]byte{byte(i + 1)}
		for p := range int32(3) {
			q := kmsg.NewFetchRequestTopicPartition()
			q.Partition, q.FetchOffset, q.PartitionMaxBytes, q.ReplicaDirectoryID = p, 1<<40, 1<<20, [16]byte{9}
			t.Partitions = append(t.Partitions, q)
		}
		r.Topics = append(r.Topics, t)
	}
	f := kmsg.NewFetchRequestForgottenTopic()
	f.TopicID, f.Partitions = [16]byte{8}, []int32{1, 2, 3}
	r.ForgottenTopics = append(r.ForgottenTopics, f)
	return r
}

const limit = 8 << 20

// raiseLimits is the reference for RaiseLimits.
func raiseLimits(r *kmsg.FetchRequest) *kmsg.FetchRequest {
	r.MaxBytes = max(r.MaxBytes, limit)
	for _, topic := range r.Topics {
		for i := range topic.Partitions {
			topic.Partitions[i].PartitionMaxBytes = max(topic.Partitions[i].PartitionMaxBytes, limit)
		}
	}
	return r
}

func TestParseRequest(t *testing.T) {
	parse := func(b []byte) Request {
		r, err := ParseRequest(b)
		require.NoError(t, err)
		return r
	}
	for version := int16(MinFetchVersion); version <= MaxFetchVersion; version++ {
		fetch := followerFetch(version)
		fetch.MaxBytes, fetch.Topics[0].Partitions[1].PartitionMaxBytes = 1<<20, 9<<20
		b := request(fetch)
		require.EqualExportedValues(t, Request{API: Fetch, Version: version, Replica: 2}, parse(b))
		parse(b).RaiseLimits(b, limit)
		require.Equal(t, request(raiseLimits(fetch)), b, "version %d", version)
	}
	consumer := followerFetch(17)
	consumer.ReplicaState = kmsg.NewFetchRequestReplicaState()
	require.EqualValues(t, -1, parse(request(consumer)).Replica)
	require.EqualValues(t, ApiVersions, parse(request(kmsg.NewPtrApiVersionsRequest())).API)
	_, err := ParseRequest(request(followerFetch(14)))
	require.ErrorIs(t, err, ErrVersion)
	_, err = ParseRequest([]byte{0, 1})
	require.ErrorContains(t, err, "truncated")
}

// response serializes a Fetch response, without its length prefix, with one topic for each element of records.
func response(records ...[]byte) []byte {
	r := kmsg.NewPtrFetchResponse()
	r.Version, r.SessionID = 17, 11
	for i, b := range records {
		t := kmsg.NewFetchResponseTopic()
		t.TopicID = [16]byte{byte(i + 1)}
		p := kmsg.NewFetchResponseTopicPartition()
		p.Partition, p.HighWatermark, p.RecordBatches = int32(i), int64(100+i), b
		p.AbortedTransactions = append(p.AbortedTransactions, kmsg.NewFetchResponseTopicPartitionAbortedTransaction())
		t.Partitions = append(t.Partitions, kmsg.NewFetchResponseTopicPartition(), p)
		r.Topics = append(r.Topics, t)
	}
	r.Brokers = append(r.Brokers, kmsg.FetchResponseBroker{NodeID: 1, Host: "broker-1", Port: 9092})
	return r.AppendTo([]byte{0, 0, 0, 7, 0}) // correlation id, no tags
}

func TestParseResponse(t *testing.T) {
	records := [][]byte{bytes.Repeat([]byte{1}, 300), nil, bytes.Repeat([]byte{3}, 70_000)}
	b := response(records...)
	found, err := ParseResponse(b)
	require.NoError(t, err)
	require.Len(t, found, 2)
	for i, want := range []int32{0, 2} {
		p := found[i]
		require.Equal(t, PartitionID{[16]byte{byte(want + 1)}, want}, p.PartitionID)
		require.EqualValues(t, 100+want, p.HighWatermark)
		require.Equal(t, records[want], b[p.From:p.To])
	}
	for cut := range 401 {
		_, err = ParseResponse(b[:cut])
		require.Error(t, err, "truncated after %d bytes", cut)
	}
	_, err = ParseResponse(append(b, 0))
	require.ErrorContains(t, err, "trailing bytes")
}

// FuzzTrim compares Trim with kmsg's encoding of the shorter records.
func FuzzTrim(f *testing.F) {
	f.Add(uint16(300), uint16(126), uint16(20_000))
	f.Add(uint16(0), uint16(127), uint16(16_383))
	f.Add(uint16(127), uint16(0), uint16(0))
	f.Fuzz(func(t *testing.T, a, b, c uint16) {
		records := [][]byte{bytes.Repeat([]byte{1, 2, 3}, 100), bytes.Repeat([]byte{4}, 127), bytes.Repeat([]byte{5, 6}, 10_000)}
		full := response(records...)
		partitions, _ := ParseResponse(full)
		var prefixes []Prefix
		for i, n := range []uint16{a, b, c} {
			records[i] = records[i][:min(int(n), len(records[i]))]
			prefixes = append(prefixes, Prefix{partitions[i], len(records[i])})
		}
		trimmed := Trim(full, prefixes)
		require.Equal(t, response(records...), trimmed)
		for i, p := range prefixes {
			require.Equal(t, records[i], trimmed[p.From:p.To])
		}
	})
}

// Kafka would read the replica state inside the cluster id's field, and ignore the one after it.
func TestHiddenReplicaID(t *testing.T) {
	state := func(id byte) []byte { return append([]byte{1, 13, 0, 0, 0, id}, make([]byte, 9)...) }
	fetch := kmsg.NewPtrFetchRequest()
	fetch.Version = MaxFetchVersion
	b := request(fetch)
	b = b[:len(b)-1] // without the count of tagged fields
	r, err := ParseRequest(slices.Concat(b, []byte{2, 0, 1, 1}, state(2)))
	require.NoError(t, err)
	require.EqualValues(t, 2, r.Replica)
	_, err = ParseRequest(slices.Concat(b, []byte{2, 0, 16, 1}, state(3), state(2)))
	require.ErrorContains(t, err, "trailing bytes")
}

// FuzzParseRequest compares the replica id with kmsg's, and checks that RaiseLimits changes only the limits.
func FuzzParseRequest(f *testing.F) {
	f.Add(request(followerFetch(15)))
	f.Add(request(followerFetch(18)))
	f.Add(request(kmsg.NewPtrApiVersionsRequest()))
	decode := func(b []byte, version int16) (*kmsg.FetchRequest, error) {
		header := kbin.Reader{Src: bytes.Clone(b[8:])}
		header.NullableString()
		kmsg.SkipTags(&header)
		fetch := &kmsg.FetchRequest{Version: version}
		return fetch, fetch.ReadFrom(header.Src)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := ParseRequest(b)
		if err != nil || r.API != Fetch {
			return
		}
		want, err := decode(b, r.Version)
		if err != nil {
			return // For example, a null rack id. The broker rejects the request.
		}
		require.Equal(t, want.ReplicaState.ID, r.Replica)
		b = bytes.Clone(b)
		r.RaiseLimits(b, limit)
		got, err := decode(b, r.Version)
		require.NoError(t, err)
		require.Equal(t, raiseLimits(want), got)
	})
}

// FuzzParseResponse checks that any response that parses can be trimmed, and then parses to prefixes of its records.
func FuzzParseResponse(f *testing.F) {
	f.Add(response())
	f.Add(response([]byte("some"), nil, bytes.Repeat([]byte("records"), 20)))
	f.Fuzz(func(t *testing.T, b []byte) {
		found, err := ParseResponse(b)
		if err != nil {
			return
		}
		var prefixes []Prefix
		for _, p := range found {
			prefixes = append(prefixes, Prefix{p, (p.To - p.From + 1) / 2})
		}
		trimmed := Trim(bytes.Clone(b), prefixes)
		again, err := ParseResponse(trimmed)
		require.NoError(t, err)
		require.Len(t, again, len(found))
		for i, p := range again {
			require.Equal(t, found[i].PartitionID, p.PartitionID)
			require.Equal(t, b[found[i].From:][:prefixes[i].Length], trimmed[p.From:p.To])
		}
	})
}
