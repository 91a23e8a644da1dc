package quorum

import (
	"context"
	"fmt"
	"sync"

	"github.com/walbridge/walbridge/backends"
)

// Delete implements backends.Bucket. It confirms a name only if every zone has deleted it, because a remaining replica
// would be listed and read again. While a zone is unreachable no name is confirmed, and the caller must retry later. A
// zone that is down is tried at most once per ProbeInterval.
//
// In each zone, Delete first waits for a closed Writer of that name to finish, so that Close followed by Delete leaves
// no replica behind.
func (b *Bucket) Delete(ctx context.Context, names []string) ([]string, error) {
	for _, name := range names {
		if err := backends.CheckName(name); err != nil {
			return nil, fmt.Errorf("quorum: delete %s: %w", name, err)
		}
	}
	operation := fmt.Sprintf("delete %d objects", len(names))
	if err := b.checkOpen(ctx); err != nil {
		return nil, fmt.Errorf("quorum: %s: %w", operation, err)
	}
	var group sync.WaitGroup
	deleted := make([][]string, len(b.zones))
	errs := make([]error, len(b.zones))
	for i := range b.zones {
		group.Go(func() { deleted[i], errs[i] = b.deleteIn(ctx, i, operation, names) })
	}
	group.Wait() // All of them end with ctx.
	confirmed := inAll(names, deleted)
	if succeeded := count(errs, nil); succeeded < len(b.zones) {
		return confirmed, &failure{operation: operation, is: bulkSentinels(ctx, errs), zones: errs}
	}
	return confirmed, nil
}

// deleteIn deletes names in zone i and returns those that it confirms.
func (b *Bucket) deleteIn(ctx context.Context, i int, operation string, names []string) ([]string, error) {
	z := b.zones[i]
	if reason := z.skipReason(0); reason == reasonBreaker {
		return nil, fmt.Errorf("zone %s: %s: the zone is down", z.name, operation)
	}
	ctx, cancel := context.WithTimeout(ctx, b.opts.BulkTimeout)
	defer cancel()
	for _, name := range names {
		if v, ok := b.writers.Load(name); ok {
			w := v.(*writer)
			if err := w.wait(ctx, w.zones[i].isIdle); err != nil {
				return nil, fmt.Errorf("zone %s: delete %s: its writer is still busy: %w", z.name, name, err)
			}
		}
	}
	result := make(chan []string, 1)
	err := z.call(ctx, opBulk, operation, b.opts.BulkTimeout, func(ctx context.Context) error {
		deleted, err := z.bucket.Delete(ctx, names)
		result <- deleted
		return err
	})
	select {
	case deleted := <-result:
		return deleted, err
	default:
		return nil, err // The caller canceled.
	}
}

// inAll returns the names that are in every list.
func inAll(names []string, lists [][]string) []string {
	// streak[name] is n if the name is in each of the first n lists. A name that occurs twice in a list counts once.
	streak := make(map[string]int, len(names))
	for i, list := range lists {
		for _, name := range list {
			if streak[name] == i {
				streak[name] = i + 1
			}
		}
	}
	var all []string
	for _, name := range names {
		if streak[name] == len(lists) {
			all = append(all, name)
		}
	}
	return all
}
