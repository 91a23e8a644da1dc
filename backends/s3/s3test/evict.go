package s3test

// minEvictableBytes protects the daemon's claims and markers. Without them, it would take the bucket for an emptied one,
// and rebuild it.
const minEvictableBytes = 4 << 10

// evictionQueue implements [Options.Keep]. It remembers each object's size, because a client may delete the object first.
type evictionQueue struct {
	// objects is ordered from the oldest to the newest.
	objects []queuedObject
	// bytes is the total size of objects.
	bytes int
}

type queuedObject struct {
	key   string
	bytes int
}

// add records a new object, and returns the keys of the older objects that no longer fit into the capacity.
func (q *evictionQueue) add(key string, bytes, capacity int) (evicted []string) {
	if bytes < minEvictableBytes {
		return nil
	}
	q.objects = append(q.objects, queuedObject{key, bytes})
	q.bytes += bytes
	for q.bytes > capacity && len(q.objects) > 1 {
		oldest := q.objects[0]
		q.objects = q.objects[1:]
		q.bytes -= oldest.bytes
		evicted = append(evicted, oldest.key)
	}
	return evicted
}
