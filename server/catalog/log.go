package catalog

import (
	"maps"
	"slices"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/walbridge/walbridge/server/catalog/storedlog"
	"github.com/walbridge/walbridge/server/frame"
)

// Log is the stored log of one partition.
type Log struct {
	Partition
	storedlog.Log
	// Sections lists every stored section, including duplicates and truncated ones.
	Sections []storedlog.Section
}

// Gap is a range of offsets that cannot be recovered.
type Gap struct {
	storedlog.Range
	Reason string `json:"reason"`
}

// Logs reconstructs the log of each partition. The result is sorted by partition.
func (c *Catalog) Logs() []Log {
	var logs []Log
	for _, p := range slices.SortedFunc(maps.Keys(c.Sections), Partition.Compare) {
		logs = append(logs, Log{Partition: p, Log: storedlog.Build(c.Sections[p]), Sections: c.Sections[p]})
	}
	return logs
}

// NewestObject returns the object that contains the newest section.
func (l *Log) NewestObject() frame.ObjectID {
	_, id, _ := frame.ParseName(l.Newest.Object) // The catalog contains only valid names.
	return id
}

// StoredAt returns the time at which NewestObject was opened.
func (l *Log) StoredAt() time.Time { return ulid.Time(l.NewestObject().ULID.Time()) }
