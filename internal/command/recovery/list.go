package recovery

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/walbridge/walbridge/internal/console"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/backup/replay"
)

// Listing describes the topics of which the buckets have records. It is the JSON output of a replay without a topic.
type Listing struct {
	Topics []ListedTopic `json:"topics"`
}

// ListedTopic describes all stored records of a topic, including those that Kafka has deleted.
type ListedTopic struct {
	ClusterID string `json:"cluster_id"`
	Topic     string `json:"topic"`
	TopicID   string `json:"topic_id"`
	// Deleted reports whether a broker has seen the topic's deletion.
	Deleted    bool  `json:"deleted"`
	Partitions int32 `json:"partitions"`
	// First and Last are the range of the timestamps at the ends of the logs. They are omitted if those are unreadable.
	First time.Time `json:"first_timestamp,omitzero"`
	Last  time.Time `json:"last_timestamp,omitzero"`
	// Bytes estimates the size of the record batches, without duplicates.
	Bytes int64 `json:"bytes"`
}

// List describes all topics in the buckets.
func (j Job) List(ctx context.Context) (*Listing, error) {
	topics, closeStores, err := j.findTopics(ctx, "")
	defer closeStores()
	if err != nil {
		return nil, err
	}
	return j.describeTopics(ctx, topics)
}

func (j Job) describeTopics(ctx context.Context, topics []storedTopic) (*Listing, error) {
	stopProgress := j.Progress(func() string { return fmt.Sprintf("reading the first and last records of %d topics", len(topics)) })
	defer stopProgress()
	listing := &Listing{Topics: []ListedTopic{}}
	for _, t := range topics {
		first, last, err := replay.TimeRange(ctx, t.store, t.logs)
		if err != nil {
			return nil, fmt.Errorf("read topic %s: %w", t.name, err)
		}
		listed := ListedTopic{
			ClusterID:  t.cluster,
			Topic:      t.name,
			TopicID:    t.id.String(),
			Deleted:    t.catalog.Pins.IsDeleted(t.id),
			Partitions: t.partitionCount(),
			First:      first,
			Last:       last,
		}
		for _, l := range t.logs {
			listed.Bytes += l.Bytes(storedlog.Range{Last: storedlog.MaxOffset})
		}
		listing.Topics = append(listing.Topics, listed)
	}
	return listing, nil
}

// WriteText writes one row for each topic.
func (l *Listing) WriteText(w io.Writer) error {
	t := l.table()
	t.Footer = "To replay a topic, add --topic and --bootstrap-server."
	if t.Len() == 0 {
		t.Footer = "The buckets have no backup."
	}
	return t.Print(w)
}

func (l *Listing) table() *console.Table {
	t := &console.Table{Header: "TOPIC\tPARTITIONS\tFIRST RECORD\tLAST RECORD\tSIZE\tTOPIC ID\tCLUSTER ID"}
	for _, topic := range l.Topics {
		name := topic.Topic
		if topic.Deleted {
			name += " (deleted)"
		}
		t.Add(name, topic.Partitions, formatTime(topic.First), formatTime(topic.Last), console.FormatBytes(topic.Bytes),
			topic.TopicID, topic.ClusterID)
	}
	return t
}

// formatTime formats a record's timestamp as --since accepts it.
func formatTime(t time.Time) string {
	if t.IsZero() {
		return "unknown"
	}
	return t.UTC().Format(time.RFC3339)
}
