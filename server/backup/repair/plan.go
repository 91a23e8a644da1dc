package repair

import (
	"cmp"
	"maps"
	"slices"

	"github.com/walbridge/walbridge/server/format/frame"
)

// listing maps the names of a directory's objects in one bucket to their lengths in bytes.
type listing map[string]int64

// copyTask describes an object that is missing or truncated in a bucket.
type copyTask struct {
	// zone is the index of that bucket.
	zone int
	// object is the name of the source.
	object string
	// target is the name of the copy. Objects are never overwritten, so if the bucket already has a shorter object of
	// that name, the copy gets an alias; see nextAlias.
	target string
	// length is the length of the source in bytes.
	length int64
}

// planCopies returns the copies that make all buckets complete, and adds them to the listings. Lengths must end on
// frame boundaries. An object and its aliases are equivalent: a bucket needs one of them at full length.
func planCopies(listings []listing) []copyTask {
	longest := longestReplicas(listings)
	isAlias := map[string]bool{}
	for object := range longest {
		alias := nextAlias(object)
		if _, exists := longest[alias]; exists {
			isAlias[alias] = true
		}
	}
	var tasks []copyTask
	for _, object := range slices.Sorted(maps.Keys(longest)) {
		if isAlias[object] {
			continue
		}
		names := []string{object}
		for alias := nextAlias(object); isAlias[alias]; alias = nextAlias(alias) {
			names = append(names, alias)
		}
		source := slices.MaxFunc(names, func(a, b string) int { return cmp.Compare(longest[a], longest[b]) })
		length := longest[source]
		if length == 0 {
			continue // The object was pre-warmed and never used.
		}
		for zone, lengths := range listings {
			hasFullCopy := slices.ContainsFunc(names, func(name string) bool { return lengths[name] == length })
			if hasFullCopy {
				continue
			}
			target := lengths.unusedName(object)
			tasks = append(tasks, copyTask{zone: zone, object: source, target: target, length: length})
			lengths[target] = length
		}
	}
	return tasks
}

// longestReplicas returns every listed object with its largest length in any bucket.
func longestReplicas(listings []listing) listing {
	longest := listing{}
	for _, lengths := range listings {
		for object, length := range lengths {
			longest[object] = max(longest[object], length)
		}
	}
	return longest
}

// unusedName returns the name of an object, or its first alias, that is not in the listing.
func (l listing) unusedName(object string) string {
	name := object
	for {
		if _, exists := l[name]; !exists {
			return name
		}
		name = nextAlias(name)
	}
}

// ulidTimeBytes is the length of the time at the start of a ULID. The remaining bytes are random.
const ulidTimeBytes = 6

// nextAlias returns the name to use if an object's name is in use: the random part of its ULID is incremented. The alias
// is deterministic, lies in the same window, and is no more likely to collide than a random name.
func nextAlias(object string) string {
	cluster, id, err := frame.ParseName(object)
	if err != nil {
		panic(err) // Listings contain only valid names.
	}
	for i := len(id.ULID) - 1; i >= ulidTimeBytes; i-- {
		id.ULID[i]++
		if id.ULID[i] != 0 { // There is no carry.
			break
		}
	}
	return id.Name(cluster)
}
