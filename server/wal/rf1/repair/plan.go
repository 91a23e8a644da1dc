package repair

import (
	"cmp"
	"maps"
	"slices"

	"github.com/walbridge/walbridge/server/format/frame"
)

// listing maps a window's objects in one bucket to their lengths.
type listing map[string]int64

// copyTask describes an object that is missing or truncated in a bucket.
type copyTask struct {
	zone int
	// target differs from object if the bucket already has that name, because objects are never overwritten.
	object, target string
	length         int64
}

// planCopies returns the copies that make all buckets complete, and adds them to the listings. Lengths must end on
// frame boundaries. An object and its aliases are equivalent: a bucket needs one of them at full length.
func planCopies(zones []listing) (tasks []copyTask) {
	longest := listing{}
	for _, z := range zones {
		for object, length := range z {
			longest[object] = max(longest[object], length)
		}
	}
	aliases := map[string]bool{}
	for object := range longest {
		if _, ok := longest[nextAlias(object)]; ok {
			aliases[nextAlias(object)] = true
		}
	}
	for _, object := range slices.Sorted(maps.Keys(longest)) {
		if aliases[object] {
			continue
		}
		names := []string{object}
		for target := nextAlias(object); aliases[target]; target = nextAlias(target) {
			names = append(names, target)
		}
		from := slices.MaxFunc(names, func(a, b string) int { return cmp.Compare(longest[a], longest[b]) })
		length := longest[from]
		if length == 0 {
			continue // An unused pre-warmed object.
		}
		for i, z := range zones {
			if slices.ContainsFunc(names, func(target string) bool { return z[target] == length }) {
				continue
			}
			target := object
			for _, taken := z[target]; taken; _, taken = z[target] {
				target = nextAlias(target)
			}
			tasks = append(tasks, copyTask{i, from, target, length})
			z[target] = length
		}
	}
	return tasks
}

// nextAlias returns the name to use if an object's name is in use. It is deterministic, lies in the same window, and is
// no more likely to collide than a random name.
func nextAlias(object string) string {
	cluster, id, err := frame.ParseName(object)
	if err != nil {
		panic(err) // Listings contain only valid names.
	}
	for i := len(id.ULID) - 1; i >= 6; i-- { // The first six bytes are the time.
		if id.ULID[i]++; id.ULID[i] != 0 {
			break
		}
	}
	return id.Name(cluster)
}
