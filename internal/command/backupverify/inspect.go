package backupverify

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/url"
	"strings"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/registry"
	"github.com/walbridge/walbridge/internal/console"
	"github.com/walbridge/walbridge/internal/daemonconfig"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/format/frame"
)

// objectReport is one line of the JSON output. An object is a sequence of frames, each of which was one write to the bucket.
// docs/reference/format.md specifies frames, their entries, and the fields that the following types print.
type objectReport struct {
	Object string        `json:"object"`
	State  string        `json:"state"` // ok, empty, or corrupt
	Error  string        `json:"error,omitempty"`
	Bytes  int64         `json:"bytes"`
	Frames []frameReport `json:"frames"`
}

// frameReport describes a frame. Position and Length are in bytes, and Position counts from the start of the object.
type frameReport struct {
	Position    int64         `json:"position"`
	Length      int64         `json:"length"`
	CRC32C      string        `json:"crc32c"`
	ClusterID   string        `json:"cluster_id"`
	BrokerID    int32         `json:"broker_id"`
	Incarnation uint32        `json:"incarnation"`
	Entries     []entryReport `json:"entries"`
}

// entryReport describes an entry of a frame's index, which locates a section: one partition's record batches in
// the frame.
type entryReport struct {
	Topic          string `json:"topic"`
	TopicID        string `json:"topic_id"`
	Partition      int32  `json:"partition"`
	LeaderEpoch    int32  `json:"leader_epoch"`
	BrokerEpoch    int64  `json:"broker_epoch"`
	BaseOffset     int64  `json:"base_offset"`
	LastOffset     int64  `json:"last_offset"`
	MaxTimestampMS int64  `json:"max_timestamp_ms"`
	LogStartOffset int64  `json:"log_start_offset"`
	HighWatermark  *int64 `json:"high_watermark,omitempty"`
	Restorable     bool   `json:"restorable"`
	Relayed        bool   `json:"relayed,omitempty"`
	Encrypted      bool   `json:"encrypted,omitempty"`
	Position       uint32 `json:"position"`
	Length         uint32 `json:"length"`
	CRC32C         string `json:"crc32c"`
}

// Inspection lists the frames of one object, or of all objects in one bucket. It needs no configuration.
type Inspection struct {
	Location Location
	// JSON selects one line of JSON for each object, instead of text.
	JSON bool
}

// Run writes the frames to w. It fails with [ErrCorrupt] if an object is corrupt or truncated.
func (i Inspection) Run(ctx context.Context, w io.Writer) error {
	location := i.Location
	bucket, err := registry.Open(ctx, location.bucketURL, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	defer bucket.Close()
	// A Zone is only a bucket with a name for messages. The bucket need not belong to an availability zone.
	zone := backends.Zone{Name: backends.RedactURL(location.bucketURL), Bucket: bucket}
	go daemonconfig.WatchBucket(ctx, zone) // It prints a warning if the bucket does not respond.

	run := lister{zone: zone, isJSON: i.JSON, w: w}
	if location.name != "" {
		err = run.reportObject(ctx, location.name)
	} else {
		err = run.reportBucket(ctx)
	}
	if err == nil && run.corrupt > 0 {
		return fmt.Errorf("%w: %d objects", ErrCorrupt, run.corrupt)
	}
	return err
}

// lister has the state of a running [Inspection].
type lister struct {
	zone   backends.Zone
	isJSON bool
	w      io.Writer
	// objects counts the reported objects, of which corrupt are corrupt.
	objects int
	corrupt int
	// hasBackup is set once an object has an intact frame that is not the relay's.
	hasBackup bool
}

func (n *lister) reportObject(ctx context.Context, name string) error {
	report, err := inspectObject(ctx, n.zone.Bucket, name)
	if err != nil {
		return err
	}
	n.objects++
	if len(report.Frames) > 0 && !report.Frames[0].Entries[0].Relayed {
		n.hasBackup = true
	}
	if report.State == "corrupt" {
		n.corrupt++
	}
	if n.isJSON {
		return console.PrintJSON(n.w, report)
	}
	printObject(n.w, report)
	return nil
}

// reportBucket reports every object whose name is that of an object with frames. In text output, a summary follows.
// It fails if the bucket has no backup, for example only pre-warmed objects and those of the relay.
func (n *lister) reportBucket(ctx context.Context) error {
	for object, err := range n.zone.Bucket.List(ctx, "") {
		if err != nil {
			return fmt.Errorf("list %s: %w", n.zone.Name, err)
		}
		if !isFrameObject(object.Name) {
			continue // The object is metadata, or belongs to another program.
		}
		err = n.reportObject(ctx, object.Name)
		if err != nil && !errors.Is(err, backends.ErrNotFound) { // The object may have been deleted since it was listed.
			return err
		}
	}
	if !n.hasBackup && n.corrupt == 0 {
		return fmt.Errorf("no backup found in %s: check the URL's prefix", n.zone.Name)
	}
	if !n.isJSON {
		fmt.Fprintf(n.w, "%d objects, %d corrupt\n", n.objects, n.corrupt)
	}
	return nil
}

func isFrameObject(name string) bool {
	_, _, err := frame.ParseName(name)
	return err == nil
}

// Location is a bucket, or an object in a bucket.
type Location struct {
	bucketURL string
	// name is empty for a whole bucket.
	name string
}

// ParseLocation parses a bucket's URL, whose path may end in the name of an object. Its errors contain no secrets.
func ParseLocation(target string) (Location, error) {
	location, err := splitObject(target)
	if err == nil {
		err = registry.Validate(location.bucketURL)
	}
	if err != nil {
		return Location{}, backends.RedactError(err, target)
	}
	return location, nil
}

// splitObject separates an object's name from the end of a URL's path, if the path ends in such a name.
func splitObject(target string) (Location, error) {
	u, err := url.Parse(target)
	if err != nil {
		return Location{}, fmt.Errorf("%q: %w", target, err)
	}
	if u.Scheme == "" {
		return Location{}, fmt.Errorf("%q is not a URL: expected, for example, file:///srv/walbridge/zone-a", target)
	}
	const nameParts = 5 // cluster/broker/incarnation/window/ULID
	parts := strings.Split(u.Path, "/")
	if len(parts) <= nameParts {
		return Location{bucketURL: target}, nil
	}
	name := strings.Join(parts[len(parts)-nameParts:], "/")
	if !isFrameObject(name) {
		return Location{bucketURL: target}, nil
	}
	u.Path = strings.TrimSuffix(u.Path, "/"+name)
	return Location{bucketURL: u.String(), name: name}, nil
}

// inspectObject reads an object's frames. Corruption is a state in the report, and not an error.
func inspectObject(ctx context.Context, b backends.Bucket, name string) (objectReport, error) {
	r := objectReport{Object: name, State: "empty", Frames: []frameReport{}}
	readAt := func(p []byte, off int64, _ func([]byte) error) error { return b.ReadAt(ctx, name, p, off) }
	for f, err := range frame.Scan(name, readAt, frame.Whole) {
		if corrupt, isCorrupt := errors.AsType[*frame.CorruptError](err); isCorrupt {
			r.State = "corrupt"
			r.Error = corrupt.Error()
			return r, nil
		}
		if err != nil {
			return r, fmt.Errorf("read %s: %w", name, err)
		}
		r.State = "ok"
		r.Bytes = f.Position + f.Size()
		r.Frames = append(r.Frames, newFrameReport(f))
	}
	return r, nil
}

func newFrameReport(f frame.Scanned) frameReport {
	r := frameReport{
		Position:    f.Position,
		Length:      f.Size(),
		CRC32C:      fmt.Sprintf("%08x", f.CRC32C),
		ClusterID:   f.Index.GetClusterId(),
		BrokerID:    f.Index.GetBrokerId(),
		Incarnation: f.Index.GetIncarnation(),
	}
	for _, e := range f.Index.GetEntries() {
		r.Entries = append(r.Entries, newEntryReport(e))
	}
	return r
}

func newEntryReport(e *framev1.Entry) entryReport {
	return entryReport{
		Topic:          e.GetTopic(),
		TopicID:        hex.EncodeToString(e.GetTopicId()),
		Partition:      e.GetPartition(),
		LeaderEpoch:    e.GetLeaderEpoch(),
		BrokerEpoch:    e.GetBrokerEpoch(),
		BaseOffset:     e.GetBaseOffset(),
		LastOffset:     e.GetLastOffset(),
		MaxTimestampMS: e.GetMaxTimestampMs(),
		LogStartOffset: e.GetLogStartOffset(),
		HighWatermark:  e.HighWatermark,
		Restorable:     e.GetRestorable(),
		Relayed:        e.GetRelayed(),
		Encrypted:      e.GetEncrypted(),
		Position:       e.GetPosition(),
		Length:         e.GetLength(),
		CRC32C:         fmt.Sprintf("%08x", e.GetCrc32C()),
	}
}

func printObject(w io.Writer, r objectReport) {
	fmt.Fprintf(w, "%s: %s, %d frames, %d bytes\n", r.Object, r.State, len(r.Frames), r.Bytes)
	for _, f := range r.Frames {
		fmt.Fprintf(w, "  frame at %d: %d bytes, CRC-32C %s, %d entries\n",
			f.Position, f.Length, f.CRC32C, len(f.Entries))
		for _, e := range f.Entries {
			offsets := "offsets unknown"
			if e.Restorable || e.Relayed {
				offsets = fmt.Sprintf("offsets %d-%d epoch %d", e.BaseOffset, e.LastOffset, e.LeaderEpoch)
			}
			if e.Encrypted {
				offsets += ", encrypted"
			}
			fmt.Fprintf(w, "    %s-%d: %s, %d bytes at %d\n",
				cmp.Or(e.Topic, "topic id "+e.TopicID), e.Partition, offsets, e.Length, e.Position)
		}
	}
	if r.Error != "" {
		fmt.Fprintf(w, "  %s\n", r.Error)
	}
}
