package daemon_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/segment/segmenttest"
)

// inFile writes a log segment with b after another batch, and returns b's position.
func inFile(t *testing.T, partition int, b []byte) *walbridgev1.Source {
	t.Helper()
	before := segmenttest.Batch(0, 100, 1, 5)
	dir := t.TempDir()
	if err := segmenttest.LogDir(dir, cluster, broker); err != nil {
		t.Fatal(err)
	}
	path, err := segmenttest.Segment(dir, "orders", int32(partition), append(bytes.Clone(before), b...))
	if err != nil {
		t.Fatal(err)
	}
	return &walbridgev1.Source{Path: path, Position: uint64(len(before))}
}

// batches returns the record batches of header's entries: offsets 100 to 109, leader epoch 4.
func batches() []byte {
	return append(segmenttest.Batch(100, 4, 4, 7777), segmenttest.Batch(104, 6, 4, 6666)...)
}

// Sections in files and sections in chunks, in any order, are stored in the same way.
func TestCopyFromFiles(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	r := start(t, nil)
	chunk := section(5000)
	inLog := batches()
	for name, files := range map[string][]bool{
		"all": {true, true}, "none": {false, false}, "first": {true, false, false}, "last": {false, false, true},
		"middle": {false, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			var sections, chunks [][]byte
			var sources []*walbridgev1.Source
			for i, file := range files {
				if file {
					sections, sources = append(sections, inLog), append(sources, inFile(t, i, inLog))
				} else {
					sections, sources = append(sections, chunk), append(sources, &walbridgev1.Source{})
					chunks = append(chunks, chunk)
				}
			}
			h := header(sections...)
			h.Sources = sources
			h.CombinedSegmentId = bytes.Repeat([]byte{byte(len(name))}, 16)
			answer, err := r.copySections(ctx, h, 700, chunks...)
			if err != nil {
				t.Fatal(err)
			}
			for i, want := range sections {
				got, err := r.fetch(ctx, answer.GetExtent(), whole(answer.GetEntries()[i]))
				if err != nil || !bytes.Equal(got, want) {
					t.Errorf("section %d: got %d bytes, %v, want %d", i, len(got), err, len(want))
				}
			}
			list, err := r.client.ListCombinedSegments(ctx, &walbridgev1.ListCombinedSegmentsRequest{})
			if err != nil {
				t.Fatal(err)
			}
			for {
				frame, err := list.Recv()
				if errors.Is(err, io.EOF) {
					t.Fatal("the frame is not listed")
				}
				if err != nil {
					t.Fatal(err)
				}
				if !bytes.Equal(frame.GetExtent(), answer.GetExtent()) {
					continue
				}
				for i, e := range frame.GetIndex().GetEntries() {
					want := int64(8888)
					if files[i] {
						want = 7777
					}
					if e.GetMaxTimestampMs() != want {
						t.Errorf("entry %d: max_timestamp_ms %d, want %d", i, e.GetMaxTimestampMs(), want)
					}
				}
				return
			}
		})
	}
}

// A section that comes in chunks must be exactly the record batches of its entry, like one from a file.
func TestCopyRefusesOtherBatches(t *testing.T) {
	r := start(t, nil)
	for name, tc := range map[string]struct {
		section []byte
		want    string
	}{
		"noise":           {bytes.Repeat([]byte("noise"), 100), "has format v111"},
		"other epoch":     {segmenttest.Batch(100, 10, 5, 1), "leader epoch 5"},
		"older epoch":     {segmenttest.Batch(100, 10, 1, 1), "leader epoch 1"},
		"other offsets":   {segmenttest.Batch(101, 9, 4, 1), "starts at offset 101, not 100"},
		"fewer records":   {segmenttest.Batch(100, 9, 4, 1), "end at offset 108, not 109"},
		"half a batch":    {section(100)[:80], "says it has 100 bytes, but 80 are left"},
		"a damaged batch": {damaged(section(100)), "has CRC-32C"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := r.copySections(t.Context(), header(section(100), tc.section), 30, section(100), tc.section)
			wantError(t, err, codes.InvalidArgument, "INVALID")
			if !strings.Contains(err.Error(), "entry 1 (orders-1)") || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("%v does not say %q", err, tc.want)
			}
			wantNothingStored(t, r)
		})
	}
	// Batches of an earlier leader are stored with the epoch that the lineage has for them.
	old := segmenttest.Batch(30, 10, 1, 1)
	h := header(old)
	h.Entries[0].BaseOffset, h.Entries[0].LastOffset = 30, 39
	if _, err := r.copySections(t.Context(), h, 30, old); err != nil {
		t.Error(err)
	}
}

func damaged(b []byte) []byte {
	b[len(b)-1] ^= 1
	return b
}

func TestCopyFromFilesRefuses(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	r := start(t, nil)
	wrong := batches()
	wrong[len(wrong)-1] ^= 1
	for _, tc := range []struct {
		name    string
		sources []*walbridgev1.Source
		chunks  [][]byte
		code    codes.Code
		reason  string
	}{
		{"wrong byte", []*walbridgev1.Source{inFile(t, 0, wrong)}, nil, codes.FailedPrecondition, "SOURCE"},
		{"no file", []*walbridgev1.Source{{Path: "/nowhere/0.log"}}, nil, codes.FailedPrecondition, "SOURCE"},
		{"more sources than entries", []*walbridgev1.Source{inFile(t, 0, batches()), {}}, nil, codes.InvalidArgument, "INVALID"},
		{"bytes as well", []*walbridgev1.Source{inFile(t, 0, batches())}, [][]byte{batches()}, codes.InvalidArgument, "INVALID"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			h := header(batches())
			h.Sources = tc.sources
			_, err := r.copySections(ctx, h, 700, tc.chunks...)
			wantError(t, err, tc.code, tc.reason)
		})
	}
	list, err := r.client.ListCombinedSegments(ctx, &walbridgev1.ListCombinedSegmentsRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if frame, err := list.Recv(); !errors.Is(err, io.EOF) {
		t.Errorf("got %v, %v; nothing of what was refused may be stored", frame, err)
	}
}

// A client on another host would refer to that host's files.
func TestCopyFromFilesOnlyOnASocketOfThisHost(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	r := startOn(t, l, l.Addr().String(), nil)
	h := header(batches())
	h.Sources = []*walbridgev1.Source{inFile(t, 0, batches())}
	_, err = r.copySections(ctx, h, 700)
	wantError(t, err, codes.FailedPrecondition, "SOURCE")
}
