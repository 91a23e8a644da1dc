package repair

import (
	"cmp"
	"maps"
	"slices"

	"github.com/walbridge/walbridge/server/frame"
)

// listing has the length of each object of a minute in one zone.
type listing map[string]int64

// lack is an object that a zone does not have, or only the beginning of it.
type lack struct {
	zone int
	// object is copied under the name as. A name that the zone has is never written again, so then it is another one.
	object, as string
	length     int64
}

// lacks returns what each zone is to get so that it has all that any zone has, and adds it to the listings. Lengths must be
// those of whole frames. An object and its copies under other names are one: a zone needs any of them, in full.
func lacks(zones []listing) (all []lack) {
	longest := listing{}
	for _, z := range zones {
		for object, length := range z {
			longest[object] = max(longest[object], length)
		}
	}
	copies := map[string]bool{}
	for object := range longest {
		if _, there := longest[next(object)]; there {
			copies[next(object)] = true
		}
	}
	for _, object := range slices.Sorted(maps.Keys(longest)) {
		if copies[object] {
			continue
		}
		names := []string{object}
		for as := next(object); copies[as]; as = next(as) {
			names = append(names, as)
		}
		from := slices.MaxFunc(names, func(a, b string) int { return cmp.Compare(longest[a], longest[b]) })
		length := longest[from]
		if length == 0 {
			continue // It was opened ahead and never used.
		}
		for i, z := range zones {
			if slices.ContainsFunc(names, func(as string) bool { return z[as] == length }) {
				continue
			}
			as := object
			for _, taken := z[as]; taken; _, taken = z[as] {
				as = next(as)
			}
			all = append(all, lack{i, from, as, length})
			z[as] = length
		}
	}
	return all
}

// next returns the name under which an object is copied if its own is taken: it is the same after each restart. It is in the same
// minute, and as unlikely as any other to be in use.
func next(object string) string {
	cluster, id, err := frame.ParseName(object)
	if err != nil {
		panic(err) // Nothing else is listed.
	}
	for i := len(id.ULID) - 1; i >= 6; i-- { // The first six bytes are the time.
		if id.ULID[i]++; id.ULID[i] != 0 {
			break
		}
	}
	return id.Name(cluster)
}
