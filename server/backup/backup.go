// Package backup is the root of the packages that manage data after it was stored:
//
//   - catalog finds and reads stored records.
//   - gc deletes expired objects.
//   - restore writes stored records as Kafka log directories.
//   - verify audits the stored objects.
//   - The packages in rf1 protect data that may be the only copy, because its partition has RF=1.
//
// This package itself defines only the error that the rf1 packages share with the rest of the server.
package backup

import "errors"

// ErrFenced means that another host runs the broker. The daemon must stop.
var ErrFenced = errors.New("the broker was restored on another host")
