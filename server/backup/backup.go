// Package backup is the root of the packages that manage data after it was stored:
//
//   - catalog finds and reads stored records.
//   - gc deletes expired objects.
//   - restore writes stored records as Kafka log directories.
//   - verify audits the stored objects.
//   - fence rejects the uploads of a broker that was restored on another host.
//   - repair copies objects to the buckets that lack them.
//   - compact and archive rewrite old objects, and read them from the archive.
package backup
